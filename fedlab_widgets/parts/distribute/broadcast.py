from ...core.spec.part import part
from .base import GlobalStart


@part
class Broadcast(GlobalStart):
    """Send the global model to every sampled client.

    All clients start from the same weights [P]. Each sampled client downloads all parameters.

    Raises no errors of its own.

    Source: McMahan et al. (2017).
    """

    label = "Global model"
    when = "unless clients should keep their own models"

    def phrase(self):
        return "clients started from the global model"
