apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [deployment.yaml, service.yaml, disruption.yaml, network.yaml, backup.yaml]
images:
  # Name your app's image here, with newName and newTag.
  - { name: sojourn-app, newTag: 0.12.0 }
