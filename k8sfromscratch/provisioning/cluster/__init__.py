"""One cluster on the control host: its `home`, its checked settings (`load`), and one run on it (`deployment`)."""
