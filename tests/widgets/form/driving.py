"""The lab's form without a lab."""

import fedlab_widgets as fl
from fedlab_widgets.widgets.form.form import Form
from fedlab_widgets.widgets.state.settings.settings import Settings


def form_of(experiment=None, show=(), fixed=None):
    return Form(Settings(experiment or fl.Experiment(), fixed), show)
