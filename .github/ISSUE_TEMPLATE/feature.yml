name: Missing feature
description: Something that upstream Kubernetes or a client of it needs
labels: [enhancement]
body:
  - type: markdown
    attributes:
      value: The page `docs/differences.md` lists what is not supported.
  - type: textarea
    id: need
    attributes:
      label: What do you want to do?
      description: Name the client, chart, operator or manifest that needs the feature.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: What happens today?
      description: The error message or the missing effect
