"""How the results of sweeps respond to one setting. The lab and `fl.plot_sweeps` draw the same numbers."""
