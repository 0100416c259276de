"""Experiments on real sites. The engine stays in the notebook, and Flower carries bytes.

    executor - link - relay (ServerApp) - SuperLink - proxy - SuperNode - relay (ClientApp) - worker - client
    `----------------------- study -----------------------'   `------------------- serve -------------------'

Beside Flower, each site's `reporter` tells the study's `status` server how its `node` is doing.
"""
