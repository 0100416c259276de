import pytest

import fedlab_widgets as fl


@pytest.fixture
def mixed(some):
    """mixed(**fields) -> two rounds of FedMD among four clients with two nets, in float64."""
    return lambda **fields: some(**{
        "net": [fl.MLP(hidden=(8, 6)), fl.MLP(hidden=(5,))], "distribute": fl.LocalLayers(),
        "schedule": fl.Synchronous(),
        "partition": fl.Dirichlet(clients=4), "local": fl.AnswerDistillation(rows=20, batch=None),
        "evaluate": fl.Evaluation(readings=(fl.Accuracy(),), every=100), "precision": "float64"} | fields)
