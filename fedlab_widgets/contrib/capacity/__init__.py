"""Clients of unequal capacity, which train narrower sub-models of one global model. Written with `fl.` names only."""
