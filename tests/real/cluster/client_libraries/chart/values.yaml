replicas: 2
greeting: hello
migrationExitCode: 0
