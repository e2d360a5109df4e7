/** Reads Kubernetes manifests, and checks them against the schemas of Kubernetes. */
import { StatefulSet } from 'kubernetes-models/apps/v1'
import { Deployment } from 'kubernetes-models/apps/v1/Deployment'
import { HorizontalPodAutoscaler } from 'kubernetes-models/autoscaling/v2'
import { CronJob } from 'kubernetes-models/batch/v1'
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1'
import { ConfigMap, Service } from 'kubernetes-models/v1'
import { parse, parseAllDocuments } from 'yaml'
import { readSource } from '../sources.js'

// biome-ignore lint/suspicious/noExplicitAny: manifests are looked into by path; the schemas have their types.
export type Manifest = any

const KINDS: { readonly [kind: string]: new (manifest: Manifest) => { validate(): void } } = {
  ConfigMap,
  CronJob,
  Deployment,
  HorizontalPodAutoscaler,
  NetworkPolicy,
  PodDisruptionBudget,
  Service,
  StatefulSet,
}

/** Lets the schema read a value, and records which names it reads: it ignores unknown ones. */
const watched = (value: Manifest, path: string, seen: Set<string>): Manifest =>
  typeof value !== 'object' || value === null
    ? value
    : new Proxy(value, {
        get(target, name) {
          if (typeof name === 'string') seen.add(`${path}.${name}`)
          return watched(target[name], `${path}.${String(name)}`, seen)
        },
      })

const pathsOf = (value: Manifest, path: string): string[] =>
  typeof value !== 'object' || value === null
    ? []
    : Object.entries(value).flatMap(([name, inner]) => [`${path}.${name}`, ...pathsOf(inner, `${path}.${name}`)])

/** Names in a manifest that the schemas do not know. @throws if a value is not allowed */
export const unknownNames = (manifest: Manifest): string[] => {
  const model: Manifest = new KINDS[manifest.kind]!(manifest)
  const seen = new Set<string>()
  for (const name of Object.keys(manifest)) model[name] = watched(manifest[name], name, seen)
  model.validate()
  return Object.keys(manifest).flatMap((name) => pathsOf(manifest[name], name).filter((path) => !seen.has(path)))
}

/** The manifests that the kustomization of a folder applies. */
export const manifestsIn = (folder: string) => {
  const { resources } = parse(readSource(`${folder}/kustomization.yaml`).text) as { readonly resources: string[] }
  const manifests: Manifest[] = resources.flatMap((file) =>
    parseAllDocuments(readSource(`${folder}/${file}`).text).map((document) => document.toJS()),
  )
  const find = (kind: string, name: string): Manifest => {
    const found = manifests.find((manifest) => manifest.kind === kind && manifest.metadata.name === name)
    if (found === undefined) throw new Error(`there is no ${kind} ${name}`)
    return found
  }
  return { manifests, resources, find }
}
