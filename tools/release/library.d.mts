/** The types of library.mjs, for its tests. */
export interface Manifest {
  readonly name: string
  readonly version: string
  readonly private?: boolean
  readonly keywords?: readonly string[]
  readonly exports: { readonly [entryPoint: string]: unknown }
  readonly bin?: { readonly [command: string]: string }
  readonly dependencies?: { readonly [name: string]: string }
  readonly peerDependencies?: { readonly [name: string]: string }
  readonly peerDependenciesMeta?: { readonly [name: string]: { readonly optional?: boolean } }
}

export const shippedWorkspaces: () => ReadonlyMap<string, Manifest>
export const writeLibrary: (lib: string) => Promise<void>
