# What both environments share.
users:
  - {name: alice, role: admin}
  - {name: bob, role: edit, namespaces: [shop]}
  - {name: ci-plan, role: plan}
  - {name: ci-apply, role: admin}
