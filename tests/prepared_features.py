"""Predictions for features as a task loads them, which `run.predict` does not take for tables, image files or texts."""

from fedlab_widgets.runs.export.final_model import final_model
from fedlab_widgets.runs.export.model_inputs import NewSamples, in_batches
from fedlab_widgets.runs.export.predict import decisions


def predicted_indices(run, x, client=None, group=None, best=False, thresholds=True, plugged_in=False):
    return decisions(final_model(run, client, best, thresholds, plugged_in), NewSamples(in_batches(x)), group)
