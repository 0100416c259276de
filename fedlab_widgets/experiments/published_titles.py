"""The titles of the published settings, so that the lab can list them without importing their parts."""

TITLES = {
    "niid-bench-cube": "NIID-Bench on FCUBE",
    "flamby-heart": "FLamby's heart disease",
    "fedprox-stragglers": "FedProx with 90% stragglers",
    "niid-bench-adult": "NIID-Bench on Adult",
    "mcmahan-2nn": "McMahan's 2NN on MNIST",
    "byzfl-example": "ByzFL's example",
    "opacus-dp-sgd": "Opacus's DP-SGD on MNIST",
    "bucketing-mimic": "Bucketing against the mimic attack",
    "niid-bench-mnist": "NIID-Bench on MNIST",
    "mcmahan-cnn": "McMahan's CNN on MNIST",
}
