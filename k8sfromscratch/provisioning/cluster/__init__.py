"""One cluster on the control host: its `state_directory`, its checked settings (`load`), and one run on it (`deployment`)."""
