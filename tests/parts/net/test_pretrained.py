"""A head on cached features equals a plain loop through the frozen backbone, and never sees stale ones."""

import copy
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image, ImageFilter
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import cpu_world, forget_worlds
from fedlab_widgets.engine.samples import features
from fedlab_widgets.readers.features import cache
from fedlab_widgets.readers.features.saved_backbone import pooled
from fedlab_widgets.runs.export import new_rows
from fedlab_widgets.runs.store.stale import same_settings
from tests.tiny_language import tiny_model, tiny_texts
from tests.tiny_photos import TRANSFORMER, VIT, corner, tiny_image_model, tiny_module, tiny_photos, tiny_vit

UNPATCHED_BLOCK = cache.BLOCK


@pytest.fixture(autouse=True)
def passed(tmp_path, monkeypatch):
    """An empty cache, and the size of each block that goes through a backbone."""
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(cache, "BLOCK", 16)
    fl.clear_features()
    sizes, block = [], features._Pass.block
    monkeypatch.setattr(features._Pass, "block", lambda self, rows: (sizes.append(len(rows)), block(self, rows))[1])
    return sizes


@pytest.fixture
def files(tmp_path):
    return tiny_photos(tmp_path / "photos")


def experiment(task=None, net=None, **more):
    fields = {"partition": fl.IID(clients=2), "local": fl.SGD(lr=0.05, epochs=1, batch=64), "rounds": 3} | more
    net = net or fl.Pretrained(tiny_module(), transform=corner)
    return fl.Experiment(task=task or fl.from_folder("photos", size=4), net=net, **fields)


def restart():
    features._RECENT.clear()
    features._BLOCKS.clear()
    forget_worlds()


def plain(kind, files, folder):
    """A task, its model, its samples, and the features that plain PyTorch gives one sample."""
    if kind in ("transform", "module"):
        module = tiny_module().eval()
        task = fl.from_folder("photos", size=9)
        if kind == "transform":
            return (
                task,
                fl.Pretrained(tiny_module(), transform=corner),
                files,
                lambda f: module(corner(Image.open(f))[None]),
            )

        def resized(file):
            return module(
                (corner(Image.open(file).resize((9, 9), Image.Resampling.BILINEAR))[None] + 2) * 64 / 127.5 - 1
            )

        return task, fl.Pretrained(tiny_module()), files, resized
    import transformers as hf

    path = tiny_vit(folder) if kind == "images" else tiny_model(folder, "bert")
    model = copy.deepcopy(hf.AutoModel.from_pretrained(path))  # it may map the file, which is overwritten below
    if kind == "images":
        process = hf.AutoImageProcessor.from_pretrained(path)
        task = fl.from_folder("photos", size=4)
        return task, fl.Pretrained(path), files, lambda f: model(**process(Image.open(f), return_tensors="pt"))[0][:, 0]
    tokenizer, texts = hf.AutoTokenizer.from_pretrained(path), [" ".join(text.split()) for text in tiny_texts()]
    task = fl.from_texts(texts, ["day"] * 20 + ["night"] * 20, tokenizer=None if kind == "strings" else path)
    net = fl.Pretrained(model if kind == "text module" else path)
    return task, net, texts, lambda text: model(**tokenizer(text, return_tensors="pt"))[0].mean(1)


@pytest.mark.slow
@pytest.mark.parametrize(
    "kind",
    [
        "transform",
        "strings",
        "text module",
        pytest.param("tokens", marks=pytest.mark.release),
        pytest.param("module", marks=pytest.mark.release),
        pytest.param("images", marks=pytest.mark.release),
    ],
)
def test_weights_predictions_and_exports_equal_plain_pytorch(kind, files, tmp_path, passed):
    task, net, samples, backbone = plain(kind, files, tmp_path / "model")
    e = experiment(task, net, evaluate=fl.Evaluation(validation=0))
    run = fl.run(e, progress=False)
    head, y, trained = nn.Linear(16, 2), torch.arange(40) // 20, ~task._test_mask()
    head.load_state_dict(cpu_world(e).net[1].state_dict())
    optimiser = torch.optim.SGD(head.parameters(), lr=0.05)
    for _ in range(3):  # with full batches, FedAvg is gradient descent
        x = 5 * nn.functional.normalize(torch.cat([*map(backbone, samples)]).flatten(1)).detach()
        optimiser.zero_grad()
        nn.functional.cross_entropy(head(x[trained]), y[trained]).backward()
        optimiser.step()
    torch.testing.assert_close(run.model()[1].state_dict(), head.state_dict(), atol=1e-6, rtol=1e-5)
    assert run.predict(samples).tolist() == [run.experiment.task.labels[i] for i in head(x).argmax(1)]
    assert sum(passed) == 40
    found = new_rows.predict(samples, run.save_model("export"), probabilities=True, transform=corner)
    torch.testing.assert_close(torch.tensor(found).float(), head(x).softmax(1), atol=1e-5, rtol=0)


RESNET = {"embedding_size": 4, "hidden_sizes": [4, 8], "depths": [1, 1]}
POOLFORMER = {"hidden_sizes": [8], "depths": [1], "num_encoder_blocks": 1}
CLIP = {"vision_config": VIT, "text_config": TRANSFORMER | {"vocab_size": 8}}


@pytest.mark.slow
@pytest.mark.parametrize(
    "architecture, settings, plain_features",
    [
        pytest.param("Dinov2Model", VIT, lambda model, x: model(x).pooler_output, id="pooler of DINOv2"),
        pytest.param("ResNetModel", RESNET, lambda model, x: model(x).pooler_output[..., 0, 0], id="pooler of ResNet"),
        # Unlike the two above, this pooled output is neither the class token nor the mean over positions.
        pytest.param("CLIPModel", CLIP, lambda model, x: model.vision_model(x).pooler_output, id="pooler of CLIP"),
        pytest.param("ViTForImageClassification", VIT, lambda model, x: model.vit(x)[0][:, 0], id="class token"),
        pytest.param("PoolFormerModel", POOLFORMER, lambda model, x: model(x)[0].mean((2, 3)), id="spatial mean"),
    ],
)
def test_image_features_equal_those_of_transformers(architecture, settings, plain_features, tmp_path):
    import transformers as hf

    path = tiny_image_model(tmp_path / "model", architecture, settings)
    images = [*map(Image.open, tiny_photos(tmp_path / "photos", 3))]
    x = hf.AutoImageProcessor.from_pretrained(path)(images, return_tensors="pt").pixel_values
    expected = plain_features(getattr(hf, architecture).from_pretrained(path), x)
    backbone = fl.Pretrained(path).loaded(reads_images=True)
    torch.testing.assert_close(backbone(backbone.prepared(images)), expected)
    assert torch.pdist(expected).min() > 0.01


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["bert", "gpt2", "encoder of t5"])
def test_text_features_are_the_mean_over_the_tokens_without_padding(kind, tmp_path):
    import transformers as hf

    path = tiny_model(tmp_path / "model", "gpt2" if kind == "gpt2" else "bert")
    torch.manual_seed(0)
    model = copy.deepcopy(hf.AutoModel.from_pretrained(path))  # it may map the file, which is overwritten below
    if kind == "encoder of t5":
        model = hf.T5Model(hf.T5Config(vocab_size=320, d_model=16, d_kv=8, d_ff=32, num_layers=1, num_heads=2))
    model.eval().save_pretrained(path)  # BERT now has a pooler, which texts must not use
    encoder = model.encoder if kind == "encoder of t5" else model
    tokenizer, texts = hf.AutoTokenizer.from_pretrained(path), tiny_texts(3)
    expected = torch.cat([encoder(**tokenizer(text, return_tensors="pt"))[0].mean(1) for text in texts])
    backbone = fl.Pretrained(path).loaded(reads_images=False)
    batch = backbone.prepared(texts)
    assert not batch["attention_mask"].all()
    torch.testing.assert_close(backbone(batch), expected)


def test_a_modules_tensor_is_flattened_unless_it_has_masked_tokens():
    outputs, mask = torch.arange(8.0).view(2, 2, 2), torch.tensor([[1, 1], [1, 0]])
    assert pooled(outputs, None).tolist() == [[0, 1, 2, 3], [4, 5, 6, 7]]
    assert pooled(outputs, mask).tolist() == [[1, 2], [4, 5]]
    assert pooled(outputs[:, 0], mask).tolist() == [[0, 1], [4, 5]]


def test_the_cache_follows_weights_preprocessing_and_data(files, passed):
    def computed(e):
        restart()
        passed.clear()
        cpu_world(e)
        return sum(passed)

    assert computed(experiment()) == 40
    assert computed(experiment(fl.from_folder("photos", size=5, test=0.5), seed=3).changed(**{"net.hidden": [4]})) == 0
    assert computed(experiment(net=fl.Pretrained(tiny_module(1), transform=corner))) == 40
    assert computed(experiment(net=fl.Pretrained(tiny_module(), transform=lambda image: 2 * corner(image)))) == 40
    blur = ImageFilter.BoxBlur(1)
    for blur.radius in (1, 2):
        assert computed(experiment(net=fl.Pretrained(tiny_module(), transform=lambda i: corner(i.filter(blur))))) == 40
    before = experiment()
    image = Image.open(files[0])
    image.putpixel((0, 0), tuple(value + 1 for value in image.getpixel((0, 0))))
    image.save(files[0])
    assert experiment() == before and 0 < computed(experiment()) < 30


@pytest.mark.slow
def test_an_interrupted_pass_and_a_damaged_block_are_completed(files, tmp_path, passed, refused):
    e, content = experiment(), files[0].read_bytes()
    files[0].write_bytes(files[1].read_bytes())
    refused(lambda: cpu_world(e), files[0].name, "from_folder")
    files[0].write_bytes(content)
    del passed[-1]
    restart()
    whole = cpu_world(e).data.x
    assert sum(passed) == 40
    first, second, *_ = (tmp_path / "cache").rglob("*.safetensors")
    first.write_bytes(first.read_bytes()[:-8] + bytes(8))
    second.write_bytes(second.read_bytes()[:50])
    restart()
    passed.clear()
    assert cpu_world(e).data.x.equal(whole) and len(passed) == 2


def test_concurrent_passes_compute_each_block_once(files, passed):
    wanted = features.Features.of(experiment())
    with ThreadPoolExecutor(3) as pool:
        first, _, last = pool.map(wanted.blocks, [torch.device("cpu")] * 3)
    assert sum(passed) == 40 and all(first[name].equal(last[name]) for name in first)


@pytest.mark.slow
def test_only_data_that_may_be_kept_reach_the_disk(files, tmp_path):
    x, y, net = torch.rand(20, 3, 6, 6), torch.arange(20) % 2, fl.Pretrained(tiny_module())
    secret = experiment(fl.from_folder("photos", keep_rows=False))
    assert fl.from_folder("photos").caches_features and "keep_rows=False" in secret.to_python()
    cpu_world(secret)
    cpu_world(experiment(fl.from_arrays(x, y, keep_rows=False), net))
    cpu_world(experiment(fl.from_datasets([*zip(x + 1, y, strict=True)]), net))
    assert not (tmp_path / "cache").exists()
    cpu_world(experiment(fl.from_arrays(x, y), net))
    assert os.name != "posix" or not (tmp_path / "cache" / "features").stat().st_mode & 0o077
    assert fl.clear_features() > 20 * 16 * 4 and not [*(tmp_path / "cache" / "features").iterdir()]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*split off from randomly augmented data")
def test_whatever_needs_the_inputs_is_refused(files, refused):
    class Flipped(torch.utils.data.TensorDataset):
        def __getitem__(self, i):
            x, y = super().__getitem__(i)
            return x.flip(2) if torch.rand(()) < 0.5 else x, y

    e = experiment()
    for slot, part in [("attack", fl.Backdoor()), ("partition", fl.Noisy()), ("partition", fl.Drift(kind="features"))]:
        refused(lambda changes={slot: part}: e.changed(**changes), type(part).__name__, "Pretrained")
    refused(lambda: e.changed(probe=[fl.GradientInversion()]), "GradientInversion", "Pretrained")
    refused(lambda: e.changed(net=fl.LoRA(of=e.net)), "LoRA")
    refused(lambda: fl.Pretrained(tiny_module(), transform=lambda image: corner(image) + torch.rand(())), "transform")
    augmented = fl.from_datasets(Flipped(torch.rand(30, 3, 6, 6), torch.arange(30) % 2))
    refused(lambda: fl.run(experiment(augmented, fl.Pretrained(tiny_module()))), "augmentation")


@pytest.mark.slow
def test_each_set_gets_its_own_originals_and_the_tables_values(files, tmp_path):
    tested, validated = (tiny_photos(tmp_path / name, 6, seed) for seed, name in enumerate("tv", 1))
    every = [*files, *validated, *tested]
    table = pd.DataFrame({"image": [file.stem for file in every], "tone": [*"aab" * 18][:52], "site": [*"xy"] * 26})
    table.sample(frac=1, random_state=0).to_csv("photos/metadata.csv")
    task = fl.from_folder("photos", size=1, test="t", validation="v", group="tone", client="site")
    data = task.load()
    assert [task.groups[i] for i in torch.cat([data.group, data.test_group])] == [*table.tone]
    assert [task.clients[i] for i in torch.cat([data.client, data.test_client])] == [*table.site]
    assert [image.tobytes() for image in task.backbone_inputs(data).read(range(52))] == [
        Image.open(f).tobytes() for f in every
    ]
    fewer = fl.from_folder("photos", group="tone", table=table[1:])
    assert fewer.shape[0] == len(files) - 1 and f"day/{files[0].name}" in fewer.report.left_out


@pytest.mark.slow
def test_any_model_predicts_images_as_it_was_trained(files, refused):
    e = experiment(net=fl.Logistic())
    run, data = fl.run(e, progress=False), e.task.load()
    tested = [files[i] for i in data.test_index]
    expected = [e.task.labels[i] for i in run.model()(data.test_x).argmax(1)]
    assert run.predict(tested).tolist() == run.predict([*map(Image.open, tested)]).tolist() == expected
    assert run.predict("photos")[data.test_index].tolist() == expected and {*expected} == {"day", "night"}
    files[0].write_text("broken")
    refused(lambda: run.predict(files), files[0].name)


@pytest.mark.slow
def test_a_new_kernel_resumes_without_loading_the_backbone(files, tmp_path):
    local = fl.PrivateSGD(lr=0.1, epochs=1, noise_multiplier=1, secret_noise=False)
    e = experiment(net=fl.Pretrained(tiny_vit(tmp_path / "model")), local=local)
    fl.run(e.changed(rounds=2), "run", progress=False)
    script = """
import sys, fedlab_widgets as fl
from fedlab_widgets.readers.features import cache
cache.BLOCK = 16
assert fl.open_run("run").model()[1].in_features == 16
task = fl.from_folder("photos", size=4)
fl.open_run("run").resume(rounds=3)
assert "transformers" not in sys.modules"""
    subprocess.run([sys.executable, "-c", script], check=True)
    assert fl.open_run("run").tensor("model").equal(fl.run(e, progress=False).tensor("model"))


@pytest.mark.slow
@pytest.mark.filterwarnings("error::UserWarning")  # such as that the runs did not go to workers
def test_worker_processes_get_the_features(files, passed, monkeypatch):
    monkeypatch.setattr(cache, "BLOCK", UNPATCHED_BLOCK)  # the workers must divide the samples in the same way
    e = experiment(fl.from_folder("photos", size=4, keep_rows=False))
    here, there = (fl.sweep(e, {"local.lr": [0.05, 0.1]}, seeds=1, out=f"s{n}", workers=n) for n in (1, 2))
    assert here.data.loss.tolist() == there.data.loss.tolist() and sum(passed) == 40
    assert same_settings(experiment(), e)  # or a sweep of an earlier version could not go on


def test_the_code_of_an_own_backbone_keeps_its_transform(files):
    e = experiment().changed(**{"net.hidden": [4]})
    cell = {"backbone": fl.Pretrained(tiny_module(), transform=corner)}
    exec(e.to_python(), cell)
    assert cell["experiment"] == e


@pytest.mark.slow
def test_regression_is_stable_even_on_nearly_equal_features():
    x = 5 + torch.linspace(0, 1, 800).view(200, 4)
    run = fl.run(fl.Experiment(task=fl.from_arrays(x, x[:, 0]), net=fl.Pretrained(nn.Identity())), progress=False)
    assert run.history.r2.iloc[-1] > -0.5


@pytest.mark.slow
def test_added_and_removed_samples_leave_the_others_features_on_disk(passed):
    x = np.random.default_rng(0).normal(size=(300, 4)).astype("float32")
    backbone = nn.Linear(4, 3)

    def cached(rows):
        restart()
        passed.clear()
        task = fl.from_arrays(x[rows], np.arange(300)[rows] % 2, test=0)
        e = experiment(task, fl.Pretrained(backbone, norm=1))
        expected = features.Features.of(e).missing
        shards = cpu_world(e).shards
        plain = nn.functional.normalize(backbone(torch.from_numpy(x[rows])))[shards.source]
        assert torch.allclose(shards.x, plain, atol=1e-6) and sum(passed) == expected
        return expected

    assert [cached(slice(250)), cached(slice(270)), cached(slice(30, 300)), cached(slice(5, 290))] == [250, 20, 30, 0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "pool"),
    [
        ({"pooling_mode_cls_token": True}, lambda tokens: tokens[0]),
        ({"pooling_mode": "lasttoken"}, lambda tokens: tokens[-1]),
        (
            {"pooling_mode_mean_tokens": True, "pooling_mode_max_tokens": True},
            lambda tokens: torch.cat([tokens.amax(0), tokens.mean(0)]),
        ),
    ],
)
def test_a_sentence_encoder_is_pooled_as_it_declares_but_saved_specs_keep_the_mean(settings, pool, tmp_path):
    import transformers

    folder = tmp_path / "encoder"
    tiny_model(folder, "bert")
    (folder / "modules.json").write_text(json.dumps([{"path": "1_Pooling", "type": "sentence_transformers.Pooling"}]))
    (folder / "1_Pooling").mkdir()
    (folder / "1_Pooling/config.json").write_text(json.dumps(settings))
    texts = tiny_texts(20)
    e = experiment(fl.from_texts(texts, [0, 1] * 10, tokenizer=folder, test=0), fl.Pretrained(folder, norm=1))
    saved = json.loads(e.to_json())
    del saved["net"]["declared_pooling"]
    model, tokenizer = (kind.from_pretrained(folder) for kind in (transformers.AutoModel, transformers.AutoTokenizer))
    tokens = [model(**tokenizer(text, return_tensors="pt")).last_hidden_state[0].detach() for text in texts]
    for each, pooling in ((e, pool), (fl.Experiment.from_json(json.dumps(saved)), lambda tokens: tokens.mean(0))):
        shards = cpu_world(each).shards
        expected = nn.functional.normalize(torch.stack([*map(pooling, tokens)]))[shards.source]
        assert torch.allclose(shards.x, expected, atol=1e-5)


@pytest.mark.slow
def test_a_run_keeps_its_revision_of_a_model_on_the_hub(tmp_path, monkeypatch, refused):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "hub"))
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    repository, texts = tmp_path / "hub/models--example--encoder", tiny_texts(20)

    def publish(commit, seed):
        tiny_model(repository / "snapshots" / commit, "bert", seed=seed)
        (repository / "refs").mkdir(exist_ok=True)
        (repository / "refs/main").write_text(commit)

    publish("a" * 40, 0)
    e = experiment(fl.from_texts(texts, [0, 1] * 10, tokenizer="example/encoder"), fl.Pretrained("example/encoder"))
    whole = fl.run(e, "whole", progress=False)
    fl.run(e.changed(rounds=1), "part", progress=False)
    expected = whole.predict(on="test").probabilities
    fl.sweep(e, {"rounds": [1]}, seeds=1, out="sweep", progress=False)
    publish("b" * 40, 1)
    fl.clear_features()
    for run in (fl.open_run("whole"), fl.open_run("part").resume(rounds=3, progress=False)):
        assert np.allclose(run.predict(on="test").probabilities, expected, atol=1e-6)
    refused(lambda: fl.sweep(e, {"rounds": [1]}, seeds=2, out="sweep", progress=False), "example/encoder")
    assert not np.allclose(fl.run(e, "new", progress=False).predict(on="test").probabilities, expected, atol=1e-6)
