"""The attacks and the statistics behind `fl.audit_privacy`."""
