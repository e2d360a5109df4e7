apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [config.yaml, deployment.yaml, disruption.yaml, network.yaml, service.yaml]
images:
  # Name your app's image here, with newName and newTag.
  - { name: sojourn-app, newTag: 0.12.0 }
