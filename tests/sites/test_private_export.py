"""Neither a site nor the coordinator exports a private model with scales that were pooled from the files."""

import pytest

import fedlab_widgets as fl

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
PRIVATE = {"local": fl.SGD(steps=1).private(epsilon=3), "net": fl.Logistic(), "rounds": 1}


def exports(sites):
    return [file for site in sites.sites.values() for file in site.folder.glob("exports/*/model.json")]


def test_undeclared_scales_are_not_exported(direct, schema, files):
    sites = direct(exports=True)
    real = sites.run(**PRIVATE)
    assert real.status == "finished" and not exports(sites)
    assert any("'age': (55, 10), 'chol': (200, 100)" in line for line in sites.said)
    simulated = fl.run(real.experiment.changed(task=fl.Sites.simulated(files, schema)), progress=False)
    for run in (real, simulated):
        with pytest.raises(fl.BadInput, match=r"'age': \(55, 10\), 'chol': \(200, 100\)"):
            run.save_model("model")


def test_declared_scales_are_exported(direct, declared):
    sites = direct(schema=declared, exports=True)
    assert sites.run(**PRIVATE).save_model("model").is_dir() and len(exports(sites)) == 3
