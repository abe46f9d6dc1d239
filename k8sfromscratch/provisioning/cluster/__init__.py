"""One cluster on the control host: its `home`, and the way from host data to checked settings (`load`)."""
