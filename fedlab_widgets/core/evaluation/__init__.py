"""Running a model on the samples that are evaluated."""
