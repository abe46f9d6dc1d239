"""Controllers of Jobs and CronJobs, and the deletion of finished Jobs."""
