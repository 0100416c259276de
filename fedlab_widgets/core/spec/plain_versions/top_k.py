import torch

import fedlab_widgets as fl


class MyTopK(fl.Encode):
    """Clients send only their k largest coordinates, and keep the rest e_i for later.

    Client i:  sent_i = top_k(update_i + e_i),  e_i = update_i + e_i - sent_i
    """

    smooth = False   # rounding can decide between two equal coordinates

    fraction: float = 0.1
    feedback: bool = True

    def init(self, world, space):
        zero = torch.zeros(space.width, dtype=world.dtype, device=world.device)
        return fl.PartState(own={"e": fl.ClientTable(world.clients, zero)})

    def k(self, space):
        return max(1, round(self.fraction * space.width))

    def wire(self, space, dtype):   # what one client transmits
        return {"indices": (self.k(space), torch.int32), "values": (self.k(space), dtype)}

    def encode(self, rows, space, keys, mine):   # one row per update; `mine` is the state
        updates = rows + mine.own["e"] if self.feedback else rows
        indices = updates.abs().topk(self.k(space), dim=1).indices
        arrays = {"indices": indices.int(), "values": updates.gather(1, indices)}
        return arrays, fl.PartState(own={"e": updates.scatter(1, indices, 0)})

    def decode(self, arrays, space):
        updates = arrays["values"].new_zeros(len(arrays["values"]), space.width)
        return updates.scatter(1, arrays["indices"].long(), arrays["values"])
