"""From a table to its samples: `roles` of the columns, usable `rows`, and the `plan` that fits a `Preparation`."""
