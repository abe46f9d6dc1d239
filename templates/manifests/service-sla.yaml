# Users with the roles view, edit and admin can read ServiceSLAs, and those with edit and admin can change them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: k8sfromscratch:service-sla-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [k8sfromscratch.io]
  resources: [serviceslas]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: k8sfromscratch:service-sla-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [k8sfromscratch.io]
  resources: [serviceslas]
  verbs: [create, delete, deletecollection, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:controller:service-sla-controller
rules:
- apiGroups: [k8sfromscratch.io]
  resources: [serviceslas]
  verbs: [list, watch]
- apiGroups: [k8sfromscratch.io]
  resources: [serviceslas/status]
  verbs: [patch]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [update]
- apiGroups: [metrics.k8s.io]
  resources: [pods]
  verbs: [list]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:controller:service-sla-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:controller:service-sla-controller
subjects:
- {kind: ServiceAccount, name: service-sla-controller, namespace: kube-system}
---
# ServiceSLA: a service's agreement about success, latency and cost. The controller manager enforces it as soon as this
# definition exists. docs/howto/workloads/service_sla.md explains the fields.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: serviceslas.k8sfromscratch.io
spec:
  group: k8sfromscratch.io
  scope: Namespaced
  names:
    kind: ServiceSLA
    listKind: ServiceSLAList
    plural: serviceslas
    singular: servicesla
    shortNames: [sla]
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Met, type: string, jsonPath: '.status.conditions[?(@.type=="AgreementMet")].status'}
    - {name: Success, type: string, jsonPath: .status.success}
    - {name: Latency, type: string, jsonPath: .status.averageLatency}
    - {name: Cost, type: string, jsonPath: .status.cost}
    - {name: Budget, type: string, jsonPath: .status.errorBudget, description: share of the allowed failures that is left}
    - {name: Replicas, type: integer, jsonPath: .status.replicas}
    - {name: Message, type: string, jsonPath: .status.message, priority: 1}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        type: object
        description: >-
          An agreement about a service. The controller sends requests to the service's pods, compares the results with the
          agreement, and adds pods or rolls a bad release back.
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: What the service promises, how the controller measures it, and what the controller may do.
            required: [selector, agreement]
            properties:
              selector:
                type: object
                description: Labels of the service's pods. They must belong to one Deployment if the controller should act.
                x-kubernetes-map-type: atomic
                x-kubernetes-validations:
                - rule: has(self.matchLabels) && size(self.matchLabels) > 0 || has(self.matchExpressions) && size(self.matchExpressions) > 0
                  message: 'name at least one label of the pods, such as matchLabels: {app: web}'
                properties:
                  matchLabels:
                    type: object
                    description: Labels that each pod must have.
                    maxProperties: 64
                    additionalProperties: {type: string}
                  matchExpressions:
                    type: array
                    description: Further requirements for the labels.
                    maxItems: 64
                    items:
                      type: object
                      required: [key, operator]
                      x-kubernetes-validations:
                      - rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)
                        message: In and NotIn need values; Exists and DoesNotExist have none
                      properties:
                        key: {type: string, description: The label.}
                        operator: {type: string, enum: [In, NotIn, Exists, DoesNotExist]}
                        values: {type: array, maxItems: 64, items: {type: string}}
              agreement:
                type: object
                description: The limits. At least one is necessary.
                minProperties: 1
                properties:
                  success:
                    type: string
                    description: >-
                      Smallest share of successful requests in percent, such as "99.9". An answer with a status from 200 to
                      399 is a success.
                    maxLength: 16
                    x-kubernetes-validations:
                    - rule: self.matches('^(100([.]0+)?|[0-9]{1,2}([.][0-9]+)?)$')
                      message: write a percentage without the sign, from "0" to "100", such as "99.9"
                  averageLatency:
                    type: string
                    description: Longest average time of a request, such as 200ms or 1.5s.
                    maxLength: 16
                    x-kubernetes-validations:
                    - rule: self.matches('^[0-9]+([.][0-9]+)?(ms|s)$') && self.matches('[1-9]')
                      message: write a time such as 200ms or 1.5s
                  cost:
                    type: string
                    description: >-
                      Highest price of all pods per hour, such as "0.05/h". The controller adds no pod that would exceed it.
                      It computes the price from the pods' requests and the prices in its flags.
                    maxLength: 32
                    x-kubernetes-validations:
                    - rule: self.matches('^[0-9]+([.][0-9]+)?/h$')
                      message: write a price per hour, such as "0.05/h"
              window:
                type: string
                description: Time over which the success and the error budget are computed, from 5m to 720h.
                default: 1h
                maxLength: 16
                x-kubernetes-validations:
                - rule: self.matches('^([0-9]+h)?([0-9]+m)?$') && size(self) > 0 && duration(self) >= duration('5m') && duration(self) <= duration('720h')
                  message: write a time from 5m to 720h, such as 1h or 24h
              probe:
                type: object
                description: The request that the controller sends to each ready pod.
                default: {}
                properties:
                  path:
                    type: string
                    description: Path of the request. Use one that does the service's usual work and changes nothing.
                    default: /
                    maxLength: 1024
                    x-kubernetes-validations:
                    - rule: self.startsWith('/')
                      message: write a path that begins with /
                  port:
                    x-kubernetes-int-or-string: true
                    description: Number or name of the pods' port. By default, the first port of the first container with ports.
                    x-kubernetes-validations:
                    - rule: 'type(self) == int ? self >= 1 && self <= 65535 : self.matches("^[a-z0-9-]{1,15}$")'
                      message: write a number from 1 to 65535, or the name of a port such as http
                  scheme:
                    type: string
                    description: HTTP or HTTPS. The controller does not check the pods' certificates.
                    enum: [HTTP, HTTPS]
                    default: HTTP
                  intervalSeconds:
                    type: integer
                    description: Time between two requests to a pod.
                    default: 5
                    minimum: 1
                    maximum: 300
                  timeoutSeconds:
                    type: integer
                    description: Time after which a request without a complete answer counts as failed.
                    default: 5
                    minimum: 1
                    maximum: 60
              mode:
                type: string
                description: Enforce changes the Deployment. Observe only reports in events what Enforce would do.
                enum: [Enforce, Observe]
                default: Enforce
              maxReplicas:
                type: integer
                description: Largest number of pods to which the controller scales.
                default: 10
                minimum: 1
              coolDownSeconds:
                type: integer
                description: >-
                  Time between two actions, in which new pods can show their effect. A new release can be rolled back
                  immediately after other actions.
                default: 300
                minimum: 10
          status:
            type: object
            description: Written by the controller.
            properties:
              observedGeneration: {type: integer, format: int64, description: Generation of the spec that the status describes.}
              message: {type: string, description: 'One sentence: how the service is, and why the controller acts or does not act.'}
              success: {type: string, description: Share of successful requests in the window.}
              averageLatency: {type: string, description: Average time of a request in the window.}
              cost: {type: string, description: Price of the present pods.}
              probe: {type: string, description: The request that was measured. The results begin anew if it changes.}
              requests: {type: integer, format: int64, description: Number of requests in the window.}
              failures: {type: integer, format: int64, description: Number of failed requests in the window.}
              errorBudget:
                type: string
                description: >-
                  Share of the allowed failures that is left. With success "99.9", one of 1,000 requests may fail. At 0% or
                  less, the agreement is broken.
              burnRate:
                type: string
                description: >-
                  How fast the last five minutes use up the error budget. At 1, it lasts exactly for the window; at 10, for a
                  tenth of it.
              replicas: {type: integer, description: Number of the service's pods.}
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status, lastTransitionTime, reason, message]
                  properties:
                    type: {type: string}
                    status: {type: string, enum: ["True", "False", Unknown]}
                    observedGeneration: {type: integer, format: int64}
                    lastTransitionTime: {type: string, format: date-time}
                    reason: {type: string}
                    message: {type: string}
              lastAction:
                type: object
                description: The controller's last action. The cool-down starts with it.
                properties:
                  type: {type: string, description: In mode Observe a proposal.}
                  time: {type: string, format: date-time}
                  message: {type: string}
              release:
                type: object
                description: The Deployment's present template, and when the controller first saw it there.
                properties:
                  template: {type: string, description: Label pod-template-hash of its pods.}
                  since: {type: string, format: date-time}
              window: &counts
                type: array
                description: >-
                  Results of the requests by time and template. The controller keeps no other record, so it continues
                  after a restart.
                items:
                  type: object
                  properties:
                    since: {type: string, format: date-time}
                    template: {type: string}
                    requests: {type: integer}
                    failures: {type: integer}
                    microseconds: {type: integer, format: int64, description: Sum of the requests' times.}
              recent: *counts
