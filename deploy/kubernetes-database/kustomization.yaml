apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [config.yaml, deployment.yaml, scaling.yaml, services.yaml, network.yaml]
images:
  # Where yours is.
  - { name: sojourn, newTag: 0.12.0 }
