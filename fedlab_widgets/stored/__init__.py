"""What is needed only to open the runs, sweeps and labs that earlier releases stored. No new run needs any of it.

Its modules belong to different layers of the package, so this file imports none of them.
"""
