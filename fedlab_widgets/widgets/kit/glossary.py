"""The glossary: for every term a plain explanation, an example and something to try."""

from typing import NamedTuple


class Word(NamedTuple):
    """What a click on a term opens: its explanation, an example, and something to try."""

    sentence: str
    example: str
    lesson: str


GLOSSARY: dict[str, Word] = {
    # Federated training
    "client": Word(
        "A client is one data holder, such as a phone, a hospital or a bank. It trains on its own samples and never "
        "shares them.",
        "Ten hospitals are ten clients. Each sends a model update, not patient records.",
        "Raise the number of clients: the same data are split into smaller parts."),
    "round": Word(
        "In a communication round the server sends out the global model, clients train it, and the server aggregates "
        "their updates.",
        "30 rounds with 10 clients are 300 local trainings and 30 new global models.",
        "Run 10 rounds, then 30, and see where the curve flattens."),
    "participation": Word(
        "Participation is how many clients the server samples in each round. The others sit that round out.",
        "With 100 clients and 10% participation, about 10 clients train per round.",
        "Halve the participation: communication per round halves, and the curves get noisier."),
    "local epoch": Word(
        "A local epoch is one pass of a client over all of its samples before it sends its update.",
        "With 100 samples, batch size 20 and 2 epochs, a client takes 10 steps per round.",
        "Try 1, then 5: fewer rounds are needed, but non-IID clients drift further apart."),
    "learning rate": Word(
        "The learning rate is the step size of the client optimiser. Too small converges slowly; too large diverges.",
        "0.1 is typical for SGD on small models, 0.001 for Adam.",
        "Divide it by 10, then multiply it by 10, and compare the loss curves."),
    "dataset": Word(
        "The dataset supplies the training and test samples, and defines the task to be learned.",
        "Adult predicts income from census records and has sensitive attributes for fairness analysis.",
        "Start with Digits, which trains in seconds, or load your own file."),
    "method": Word(
        "A method is a published combination of local training, aggregator and server optimiser.",
        "FedProx is FedAvg with a penalty on the distance from the global model.",
        "Change only the method and compare the two runs."),
    "aggregator": Word(
        "The aggregator is the rule by which the server combines the client updates into one.",
        "The mean averages them. The median and Krum resist a minority of poisoned updates.",
        "Make one client in five malicious, and compare the mean with the median."),
    "device": Word(
        "The device is where training runs: on the CPU or on a GPU.",
        "Small models often train faster on the CPU, because transfers to the GPU take time.",
        "Run on both at full speed and compare the seconds."),

    # Non-IID data
    "non-IID": Word(
        "The partition splits the data among the clients. It is non-IID if their distributions differ, so that no "
        "client is a small copy of the whole.",
        "One client has mostly the digits 0 and 1, another mostly 8 and 9.",
        "Compare the IID partition with Dirichlet at α = 0.1."),
    "Dirichlet α": Word(
        "α sets how similar the clients' label distributions are. Smaller values are more non-IID.",
        "At 0.1 most clients hold two or three classes; at 100 all hold nearly the same mix.",
        "Move it from 100 to 0.1 and watch the clients' label mixes."),
    "group skew": Word(
        "Group skew is the fraction of each group's samples that the group's own clients hold. With two groups, 0.5 "
        "mixes them evenly and 1 separates them.",
        "At 0.9, nine in ten of the women's samples are at half of the clients.",
        "Try 0.5, then 1, and watch unique disparity turn into redundant disparity."),
    "heterogeneity": Word(
        "A client's heterogeneity is the Jensen-Shannon divergence of its mix of labels and groups from that of all "
        "other clients: 0 if they are alike, 1 if they have nothing in common.",
        "A client with only women has a high value if the others hold mostly men.",
        "Move the group skew from 0.5 to 1 and see where it grows fastest."),
    "client data": Word(
        "The stage shows what each client holds: its size is its number of samples, and its ring its mix of labels or "
        "groups.",
        "A client whose ring has one colour holds only one class.",
        "Move the partition's parameter and watch the rings change."),

    # Evaluation
    "round picture": Word(
        "Each arrow is one client's update, projected onto the plane that shows most of them. A hollow arrow has less "
        "than half of its usual weight. Point at an arrow for its true norm, cosine and weight.",
        "Under a sign-flipping attack the attackers point backwards, and Krum keeps one honest update.",
        "Add an attack, and compare the aggregate with the honest mean for Mean, Median and Krum."),
    "path of the model": Word(
        "The thick line is the global model over the rounds. From each of its points, thin lines lead to where local "
        "training took the clients.",
        "On non-IID data the clients keep pulling apart after the global model has stopped moving: client drift.",
        "Move the round slider, then train again with the IID partition."),
    "convergence": Word(
        "The convergence plot shows the primary metric or the loss after each round, on the test set and on the "
        "clients' validation samples.",
        "86% accuracy is ten points above a majority-class baseline of 76%.",
        "Find the round after which the curve stays flat: later rounds only add communication."),
    "primary metric": Word(
        "The primary metric is the one by which a task is judged. It is computed on the test set, and on the "
        "validation samples of each client and group.",
        "An RMSE of 7 is a typical error of about 7, in the units of the target.",
        "Compare the test set with the worst client."),
    "worst client": Word(
        "The worst client is the honest one on whose validation samples the model performs worst in that round.",
        "With 88% mean accuracy and 69% at the worst client, the mean hides a poorly served client.",
        "Check its number of samples first: the metric of a small client is noisy."),
    "confidence interval": Word(
        "A 95% confidence interval contains the true value in 95 of 100 repetitions with new samples.",
        "+14.5 with an interval from +6.2 to +24.6 is a clear gap; from −1.4 to +19.9 it could be chance.",
        "Look at the smallest clients: their intervals are the widest."),

    # Fairness
    "fairness mitigation": Word(
        "A fairness mitigation changes the training or the predictions to reduce disparity between groups of people "
        "or between clients.",
        "Reweighing and FairFed target groups; q-FFL and AFL target clients.",
        "Choose one, press Start, and compare both the gap and the accuracy with the previous run."),
    "demographic parity": Word(
        "Demographic parity holds if all groups receive the favourable prediction equally often, regardless of their "
        "true labels.",
        "20% of the men and 20% of the women are offered the loan.",
        "Compare it with equal opportunity: the two can rarely hold at once."),
    "demographic parity difference": Word(
        "The demographic parity difference, or parity gap, is the difference between two groups' rates of favourable "
        "predictions, in percentage points.",
        "60% of one group and 45% of the other give +15.0 points.",
        "Compare it with the gap in the labels, which even a perfect model would show."),
    "equal opportunity": Word(
        "Equal opportunity holds if all groups have the same true positive rate.",
        "Of those who would repay, 80% of the men and 80% of the women are offered the loan.",
        "Find a run with a small parity gap and a large opportunity gap."),
    "equalised odds": Word(
        "Equalised odds holds if all groups have the same true positive rate and the same false positive rate.",
        "Equal opportunity holds, and equal shares of those who would not repay are offered the loan.",
        "Check equal opportunity first: equalised odds is the stricter criterion."),
    "disparity decomposition": Word(
        "The decomposition splits group disparity into three parts. Global disparity is unique plus redundant; local "
        "disparity is unique plus masked (Hamman and Dutta, 2024).",
        "With IID clients it is almost all unique; with one group per client it is almost all redundant.",
        "Move the group skew from 0.5 to 1 and watch the parts change."),
    "global disparity": Word(
        "Global disparity is the mutual information between prediction and group over all clients together.",
        "It is above zero if 25% of the men and 8% of the women receive the favourable prediction.",
        "Repartition the same predictions in the what-if analysis: it does not change."),
    "local disparity": Word(
        "Local disparity is the mutual information between prediction and group within clients, that is, given the "
        "client.",
        "Each hospital can treat its own patients equally while the hospitals differ from each other.",
        "Raise the group skew from 0.5 and watch local and global disparity separate."),
    "unique disparity": Word(
        "Unique disparity is information about the group that is in the predictions but not in the client's identity. "
        "It counts both globally and locally.",
        "With IID clients nearly all disparity is unique.",
        "Compare the IID partition with the partition by group at skew 1."),
    "redundant disparity": Word(
        "Redundant disparity is information about the group that both the predictions and the client's identity "
        "carry. It counts only globally, and gaps within clients can exist beside it.",
        "If women and men are at different clients, the client already reveals the group.",
        "Raise the group skew from 0.5: redundant disparity grows."),
    "masked disparity": Word(
        "Masked disparity shows only when prediction and client are considered together. It counts only locally.",
        "It arises when clients favour opposite groups, but also when all favour men and differ in their group mix.",
        "Choose the partition Masked disparity with λ near 1."),
    "bits": Word(
        "Disparity is measured as mutual information, in bits. One bit is the information in a fair coin flip.",
        "With two equal groups, 1 bit reveals the group with certainty; 0.01 bit hardly helps a guess.",
        "Read the parity gap in percentage points first, then the bits."),
    "null range": Word(
        "The null range covers the values that chance alone produces with this many samples. It comes from permuting "
        "the groups and, for redundant and masked disparity, the clients.",
        "A part inside its null range is drawn faded: it could be chance. That does not prove fairness.",
        "Use fewer samples or more clients: the range widens."),
    "hidden attribute": Word(
        "A hidden sensitive attribute is not an input of the model, but other features can still reveal it.",
        "In Adult, relationship and occupation reveal the sex of most people.",
        "Run with and without hiding it, and compare the gaps."),
    "fairness report": Word(
        "The fairness report shows each group's rate of favourable predictions, overall and per client, and the "
        "disparity decomposition.",
        "The overall gap can be large although the gaps within clients are small.",
        "Read the gap first, then the rates at the clients, then the bits."),
    "what-if analysis": Word(
        "The what-if analysis assigns the same samples and predictions to different clients. Nothing is retrained.",
        "With all women at half of the clients, unique disparity becomes redundant and the overall gap stays.",
        "Before you move the slider, predict which values can change."),
    "what-if partition": Word(
        "This partition decides which client holds each evaluated sample in the what-if analysis.",
        "IID makes every client a small copy of the whole; by group separates the groups.",
        "Switch from IID to by group and watch unique and redundant disparity swap."),
    "train on this partition": Word(
        "Starts a new run on the partition chosen above.",
        "The what-if analysis keeps the predictions fixed; training produces a new model.",
        "Train, and check whether the overall gap stays the same."),

    # Privacy and attacks
    "differential privacy": Word(
        "Differential privacy (DP) clips updates and adds noise, so that the result reveals little about any one "
        "client or sample. Central DP trusts the server to add the noise; local DP does not.",
        "Central DP at ε = 3 costs little accuracy with thousands of clients, and much with ten.",
        "Compare central and local DP at the same ε."),
    "protected unit": Word(
        "The protected unit is what differential privacy hides: one sample, all samples of a person, or all data of a "
        "client.",
        "Ten hospitals protect their patients. A million phones protect each client.",
        "Protect a sample, then a client, and compare the accuracy."),
    "trust model": Word(
        "The trust model says who may see updates that lack the full noise: the server, only a secure sum, or nobody.",
        "With a secure sum, each of ten hospitals adds a tenth of the noise's variance.",
        "Trust nobody, then a secure sum, and compare the accuracy at ε = 1."),
    "privacy budget ε": Word(
        "ε bounds how much one protected unit, a client or a sample, can change the distribution of what is "
        "released. Smaller is more private.",
        "ε = 1 is strong, 3 is common, and values above 10 guarantee little.",
        "Try 10, 3 and 1, and compare the accuracy."),
    "δ": Word(
        "δ is the slack in (ε, δ)-differential privacy: roughly, the probability that the ε bound fails. It should be "
        "far below 1 / the number of protected units.",
        "1e-5 is the conventional choice for up to tens of thousands of units.",
        "Lower it tenfold at the same ε: the noise grows only a little."),
    "clipping": Word(
        "Clipping scales down any update whose norm exceeds a bound, which limits the influence of one client.",
        "With a clipping norm of 0.5, an update of norm 2 is scaled to a quarter.",
        "A small norm slows learning; a large one needs more noise for the same ε."),
    "attack": Word(
        "In an attack, malicious clients train on corrupted data (data poisoning) or send altered updates (model "
        "poisoning).",
        "Label flipping is data poisoning; sign flipping is model poisoning.",
        "Run an attack against the mean, then against a Byzantine-robust aggregator."),
    "malicious client": Word(
        "A malicious or Byzantine client deviates from the protocol, for example by sending a poisoned update.",
        "0.2 makes one client in five malicious, chosen by the seed; “1, 4” names clients 1 and 4.",
        "Raise the fraction until the mean fails, then try the median."),

    # Communication
    "communication": Word(
        "Communication cost is the data transmitted: upload from the clients to the server, and download from the "
        "server to the clients.",
        "A 40 kB model and 10 clients cost 400 kB of upload and 400 kB of download per round.",
        "Compression reduces the upload; local layers reduce both directions."),
    "compression": Word(
        "A codec compresses each update before it is uploaded, by quantisation, sparsification or a low-rank "
        "approximation.",
        "Top-k with a fraction of 0.1 sends one coordinate in ten, with its index.",
        "Click the Communication tile to see the metric against the bytes."),

    # Language models
    "context length": Word(
        "The context length is the number of characters that a language model sees before the one it predicts.",
        "With a context of 8 it sees “andsome,” but no longer the name “Emma”.",
        "Try 8, then 64: the loss falls, and rounds take longer."),
    "transformer": Word(
        "A transformer is a sequence model in which each position attends to the positions before it.",
        "After “Mr. Knightle” it attends to “Knight” and predicts “y”.",
        "Compare the text that a model generates before and after training."),
    "temperature": Word(
        "The sampling temperature controls how random generated text is: 1 samples from the model's distribution, and "
        "0 always takes the most likely token.",
        "At 0 it soon repeats “the the the”; at 2 it hardly forms words.",
        "Generate from the same prompt at 0, 0.7 and 1.5."),

    # The lab's controls
    "horizontal axis": Word(
        "The horizontal axis shows a cost: rounds, megabytes, seconds, or simulated time, in which stragglers take "
        "longer. Seconds are wall-clock time unless the run simulates a network.",
        "A method that needs fewer rounds may still send more megabytes.",
        "Compare two runs by rounds and then by MB, and see whether the same one wins."),
    "speed": Word(
        "The speed sets how long a run takes on the screen. It does not change any result.",
        "“watch” spreads 30 rounds over about eight seconds; “full speed” never waits.",
        "Choose “watch” to slow down every run, for example in a lecture."),
    "forecast": Word(
        "The forecast estimates a run's time, communication, privacy budget and memory before it starts.",
        "The upload is exact if every round has the same clients; ≈ marks an estimate.",
        "Double the number of clients and see which values double."),
}
