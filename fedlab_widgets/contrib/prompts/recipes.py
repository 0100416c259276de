"""Recipes for private prompts."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.evaluate.accuracy import Accuracy
from ...parts.partition.natural import Natural
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import PoissonSampler
from .append_token import AppendToken
from .limited_domain import LimitedDomain
from .notes import Notes
from .prompt_so_far import PromptSoFar
from .text_prompt import TextPrompt
from .token_vote import TokenVote

enter = group("drawing and writing")

enter(
    "dp-opt", "Clients write a prompt for a language model with one private vote per token.",
    "Hong et al. (2024a)", label="DP-OPT",
    differences=("Voters are clients instead of subsets of one owner's data, and the default language model is a toy. "
                 "The same model reads the prompt, unless net.reader names a larger one."),
    task=Notes(), partition=Natural(), net=TextPrompt(), schedule=Synchronous(sampler=PoissonSampler(q=0.05)),
    distribute=PromptSoFar(), local=TokenVote(), privatise=LimitedDomain(),
    aggregate=Mean(weights="uniform", denominator="expected"), server=AppendToken(), rounds=100,
    evaluate=Evaluation(readings=(Accuracy(),)),
)
