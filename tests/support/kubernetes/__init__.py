"""A real, single-machine Kubernetes, and Levada installed on it."""
