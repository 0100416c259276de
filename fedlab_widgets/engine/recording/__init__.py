"""What a run records about its rounds. Nothing here changes what is trained."""
