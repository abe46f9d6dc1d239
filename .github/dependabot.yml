# The workflow `dependencies` updates the packages of Python and Debian, because their locks need `make lock`.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups: {actions: {patterns: ["*"]}}
  - package-ecosystem: npm
    directory: /console
    schedule: {interval: monthly}
    groups: {console: {patterns: ["*"]}}
