"""The soak test of scripts/soak: a constant amount of data under continuous change, so that any growth is a leak or a retention."""
