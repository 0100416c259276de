"""What makes a model fair to groups or clients: penalties, weights of rows and clients, and what is asked before."""

from ..folders import parts_of

__getattr__, __dir__ = parts_of(__name__)
