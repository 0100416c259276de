"""Parts that a test defines: they are put through the contracts."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.contracts import ORDER, ContractBroken, contracts_of


@pytest.fixture
def broken_by():
    """broken_by(cls, contract) -> what check_part saw; it names this contract, as the first, and this part."""

    def check(cls, contract, only=None):
        names = [*contracts_of(cls.slot)]
        with pytest.raises(ContractBroken) as refusal:
            fl.check_part(fl.part(cls), only=only or names[:names.index(contract) + 1])
        assert refusal.value.contract == contract, str(refusal.value)
        assert refusal.value.part == cls.__name__ in str(refusal.value)
        return refusal.value.seen

    return check


@pytest.fixture
def keeps():
    """keeps(part, contracts): it keeps all of them, in their order, and there is nothing to advise. What needs a GPU
    is looked at where there is one."""

    def check(subject, contracts):
        report = fl.check_part(subject, only=[name for name in ORDER if name in contracts])
        assert {*report.kept} | {*report.skipped} == {*contracts} and not report.advice, report

    return check
