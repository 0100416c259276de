"""What "?" says in the panels for data and predictions of one's own, by what it stands beside."""

from ..kit.glossary import GLOSSARY, Word

HERE = "Your data stay on this kernel's machine, and are not sent anywhere."
NO_HEADER = "The file has no header, so the columns are numbered. You can enter their names above."

WORDS = {
    "your file": Word(
        "A table with one row per sample: Excel, CSV (comma, semicolon or tab) or Parquet, optionally zipped. The "
        "browser uploads it to the kernel and nowhere else. On your own computer, it never leaves the machine.",
        "patients.csv, with the columns age, sex, hospital and readmitted.",
        "Select several files at once: each becomes a client."),
    "a path": Word(
        "The path of a file on the machine where the kernel runs. It is read directly rather than uploaded, so it may "
        "be large.",
        "/home/ada/patients.parquet, or patients.csv beside the notebook.",
        "Use this for very large files, for a folder with one table per client, or for a folder of photos."),
    "encoding": Word(
        "How a file that is not in Unicode stores its letters. Check the accents in the first rows.",
        "Excel in Germany or France saves CSV files as Western European.",
        "To avoid the question, save the file as CSV UTF-8."),
    "column names": Word(
        "Names for the columns of a file without a header, in order and separated by commas. The saved model "
        "remembers them.",
        "age, sex, diagnosis.",
        "Paste them from the description of the dataset, then press Enter."),
    "target": Word(
        "The target is the column that the model learns to predict.",
        "readmitted, hired, or income above 50,000.",
        "Choose a column with a few classes, or a numeric one for regression. For clustering, choose none."),
    "text column": Word(
        "The texts to classify. A pretrained model turns each into features, and the clients train a head on these.",
        "review, or doctor's note.",
        "To use the other columns instead, set Task to Classification."),
    "file column": Word(
        "The column with the path or name of each row's image. It is found automatically if only one fits.",
        "image_id, with ISIC_0027419 for ISIC_0027419.jpg.",
        "Check below how many images have a row."),
    "pretrained model": Word(
        "The Hugging Face name or the folder of the model that turns texts into features. The default reads English.",
        "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2, for other languages.",
        "Choose a model that was trained to embed sentences."),
    "test split": Word(
        "How test and validation samples are chosen: at random, the latest ones, or all rows of some IDs.",
        "By time for daily measurements; by ID if a patient has several rows.",
        "Compare with a random split, whose metrics are too good on such data."),
    "kind of task": Word(
        "Classification predicts one of a few classes and is scored by accuracy. Regression predicts a number and is "
        "scored by the root mean squared error (RMSE), in the target's units. Recommendation ranks the values of the "
        "target (items) for each client (user), and is scored by recall.",
        "readmitted is a class; days in hospital is a number.",
        "Treat a rating from 1 to 5 both ways."),
    "favourable label": Word(
        "The favourable label is the outcome that benefits a person. Fairness metrics compare how often each group "
        "receives it. It depends on the application, so you must choose it.",
        "yes for hired, but no for readmitted.",
        "Swap it, and the gap changes sign."),
    "intersect with": Word(
        "A further sensitive attribute: the groups are then the combinations of values.",
        "With sex and race, Black women are a separate group, whose rate neither attribute shows alone.",
        "Add race to sex: which group is now furthest from the others?"),
    "sensitive attribute": Word(
        "The sensitive attribute defines the groups that are compared. It is not an input of the model, but other "
        "features may still reveal it.",
        "sex, or age group.",
        "Choose none to train without comparing groups."),
    "client": Word(
        GLOSSARY["client"].sentence + " This column assigns each row to a client.",
        "hospital: each hospital becomes one client.",
        "Choose none: the rows are then split by the partition in the settings."),
    "excluded columns": Word(
        "Ticked columns are not used as features. Columns that look like persons' names or like IDs are preselected, "
        "because a model would memorise them and an export would list them.",
        "patient_id, name, or a date as text.",
        "Exclude a proxy of the sensitive attribute, and compare the two runs."),
    "missing values": Word(
        "How missing feature values are handled. Rows without a target, group or client are always dropped, and their "
        "number is reported.",
        "With imputation, an unknown occupation becomes a separate category, and an unknown age becomes the median, "
        "with an indicator feature.",
        "Run both: values are often not missing at random."),
    "keeping a copy": Word(
        "Stores a copy of your data in the run folder, so that the run can be resumed elsewhere. "
        "Otherwise the folder has only settings and results, and resuming asks for the file again.",
        "Leave it unticked for personal data that must not be copied.",
        "Tick it only for data that you may share along with the run folder."),
    "using these data": Word(
        "Converts the columns to features and loads the dataset into the lab. Nothing is trained until you press "
        "Start.",
        "Ages are standardised, and towns are one-hot encoded.",
        "Press it, then Start, and look for the client with the lowest accuracy."),
    "the example": Word(
        "Creates a small table of predictions from the Adult dataset, to show what an audit reports.",
        "Census records with their true and predicted income class.",
        "Run the audit, then change the partition below: the predictions stay the same."),
    "true label": Word(
        "The true label (ground truth) is what actually happened, whatever was predicted.",
        "repaid: whether the loan was paid back.",
        "Choose none if the true labels are unknown."),
    "prediction": Word(
        "The prediction is the decision of a model or a person. It must be a label, written like the true labels, not "
        "a score.",
        "granted: yes or no, not 0.83.",
        "Apply a threshold to scores in your spreadsheet first."),
    "client column of predictions": Word(
        GLOSSARY["client"].sentence + " This column assigns each row to a client.",
        "branch: each branch of a bank is a client.",
        "Choose none: the rows are then split at random among five synthetic clients."),
    "ID column of predictions": Word(
        "This column identifies persons who have several rows. Intervals then count persons, not rows.",
        "patient: each patient has one row per visit.",
        "Choose none if each person has one row."),
    "audit": Word(
        "Computes selection rates by group and client, with confidence intervals. Nothing is trained.",
        "A high income is predicted for 9% of 651 women and 23% of 1,349 men.",
        "Change the partition below: the clients change, but the predictions do not."),
}
ENCODINGS = [("Choose…", None), *((f"{script} ({name})", name) for name, script in {
    "cp1252": "Western European", "cp1250": "Central European", "cp1251": "Cyrillic", "cp1253": "Greek",
    "cp1254": "Turkish", "cp1255": "Hebrew", "cp1256": "Arabic", "cp1257": "Baltic", "cp874": "Thai",
    "cp932": "Japanese", "cp949": "Korean", "gb18030": "Simplified Chinese", "cp950": "Traditional Chinese",
    "mac-roman": "Western European on older Macs"}.items())]
