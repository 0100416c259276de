"""Methods whose parts use only the public extension API; each joins its group of the menu."""

from ..methods.named import FedExP, FedProto, FedSAM
from .book import enter_built_in, named

enter_built_in(
    **named(FedSAM, "skew"),
    label="FedSAM", tag="clients that differ",
    differences="Without the adaptive variant (ASAM) and without weight averaging on the server (SWA).",
)

enter_built_in(
    **named(FedExP, "skew"),
    label="FedExP", tag="server optimisers",
    differences="The last model is evaluated, not the mean of the last two. The authors' code multiplies eps by the "
    "cohort size and decays it.",
)

enter_built_in(
    **named(FedProto, "personalisation"),
    label="FedProto", tag="models of their own",
    differences="Prototypes are computed after the last epoch, not during it. Clients "
    "predict with their last layer instead of the nearest prototype.",
)
