apiVersion: v1
kind: ServiceAccount
metadata: {name: ansible}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ansible}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
subjects: [{kind: ServiceAccount, name: ansible, namespace: ansible}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: playbook}
data:
  site.yaml: |
    - hosts: localhost
      gather_facts: false
      module_defaults:
        group/kubernetes.core.k8s: {namespace: ansible}
      vars:
        deployment:
          apiVersion: apps/v1
          kind: Deployment
          metadata: {name: "{{ phase }}"}
          spec:
            selector: {matchLabels: {app: "{{ phase }}"}}
            template:
              metadata: {labels: {app: "{{ phase }}"}}
              spec:
                containers: [{name: main, image: "ansible:12.3.0", command: [tini, --, sh, -c, "echo started; sleep inf"]}]
      tasks:
      - kubernetes.core.k8s: {definition: "{{ deployment }}", wait: true, wait_sleep: 1}
      - kubernetes.core.k8s: {definition: "{{ deployment }}"}
        register: again
        failed_when: again.changed
      - kubernetes.core.k8s_info: {kind: Pod, label_selectors: ["app={{ phase }}"]}
        register: pods
      - set_fact: {pod: "{{ pods.resources[0].metadata.name }}"}
      - kubernetes.core.k8s_log: {name: "{{ pod }}"}
        register: output
        failed_when: output.log_lines[0] != 'started'
      - shell: head --bytes=3M /dev/urandom >/tmp/sent
      - kubernetes.core.k8s_cp: {pod: "{{ pod }}", local_path: /tmp/sent, remote_path: /tmp/file}
      - kubernetes.core.k8s_exec: {pod: "{{ pod }}", command: stat --format=%s /tmp/file}
        register: size
        until: size.stdout_lines == ['3145728']  # k8s_cp does not wait for the pod's tar
      - kubernetes.core.k8s_cp: {pod: "{{ pod }}", local_path: /tmp/received, remote_path: /tmp/file, state: from_pod}
      - shell: test "$(md5sum </tmp/sent)" = "$(md5sum </tmp/received)"
      - kubernetes.core.k8s_scale: {api_version: apps/v1, kind: Deployment, name: "{{ phase }}", replicas: 2, wait_timeout: 120}
      - kubernetes.core.k8s_json_patch:
          namespace: ansible
          api_version: apps/v1
          kind: Deployment
          name: "{{ phase }}"
          patch: [{op: replace, path: /spec/template/spec/containers/0/command, value: ["false"]}]
      - kubernetes.core.k8s_rollback:
          namespace: ansible
          api_version: apps/v1
          kind: Deployment
          name: "{{ phase }}"
        register: rollback
        failed_when: not rollback.changed
      - kubernetes.core.k8s: {definition: "{{ deployment }}", state: absent, wait: true, wait_sleep: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ansible}
spec:
  # Not the key `app`: k8s_rollback selects revisions by the keys of labels, and would use this Deployment's.
  selector: {matchLabels: {runs: ansible}}
  template:
    metadata: {labels: {runs: ansible}}
    spec:
      serviceAccountName: ansible
      containers:
      - name: ansible
        image: ansible:12.3.0
        command: [tini, --, sleep, inf]
        volumeMounts: [{name: playbook, mountPath: /playbook}]
      volumes: [{name: playbook, configMap: {name: playbook}}]
