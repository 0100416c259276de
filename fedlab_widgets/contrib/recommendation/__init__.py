"""Recommenders: matrix factorisation, hashed item tables and gossiped click logs. They use only names under `fl.`."""
