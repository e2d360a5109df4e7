/**
 * Lists the public names and types of a built checkout, as one fact in each line. A later version keeps its promise if
 * it still has every fact. `npm run release` saves the list; by hand: `node tools/release/public-names.mjs [CHECKOUT]`.
 *
 * A fact is an export, a member, one alternative of a union, or a number of arguments that a function takes. Names
 * that are marked `@internal` are left out. The facts do not show in which direction a type is used, so they miss a
 * new alternative in the parameter of a callback.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseAst } from 'rolldown/parseAst'

/** The packages whose main entry point apps import, besides all entry points of `sojourn`. */
const PACKAGES = ['core', 'client', 'express', 'identity', 'region', 'replica', 'server', 'automerge']

/** A type without a public name is described only down to this many members below an export. */
const MAX_DEPTH = 2

const nameOf = (node) => node?.name ?? node?.value

/** Follows `(typeof LIST)[number]` and `{ method(): void }['method']`, but no other index. */
const indexedPart = ({ objectType, indexType }) =>
  indexType?.type === 'TSNumberKeyword' ? objectType : objectType?.members?.[0]

/** The declarations, imports and exports of one `.d.ts` file. */
const parseModule = (path) => {
  const text = readFileSync(path, 'utf8')
  const module = { path, text, declarations: new Map(), imports: new Map(), exports: new Map(), stars: [] }
  let previousEnd = 0
  for (const statement of parseAst(text, { lang: 'dts' }).body) {
    const isInternal = text.slice(previousEnd, statement.start).includes('@internal')
    const [from, node] = [statement.source?.value, statement.declaration ?? statement]
    previousEnd = statement.end
    if (statement.type === 'ExportAllDeclaration') module.stars.push(from)
    for (const { local, imported, exported } of statement.specifiers ?? [])
      if (exported && !isInternal) module.exports.set(nameOf(exported), { from, name: nameOf(local) })
      else if (imported) module.imports.set(local.name, { from, name: nameOf(imported) })
    for (const declaration of node.declarations ?? (node.id?.name ? [node] : [])) {
      const { name } = declaration.id
      module.declarations.set(name, [...(module.declarations.get(name) ?? []), declaration])
      if (statement.declaration && !isInternal) module.exports.set(name, { name })
    }
  }
  return module
}

class Surface {
  facts = new Set()
  #root
  #modules = new Map()
  #exported = new Set()

  constructor(root) {
    this.#root = root
  }

  /** Returns undefined for a module of another project. */
  module(specifier, importer) {
    const [, name, subpath = ''] = /^@sojourn\/(\w+)(.*)$/.exec(specifier) ?? []
    let path = specifier.startsWith('.') ? join(dirname(importer), specifier.replace(/\.js$/, '.d.ts')) : undefined
    if (name) {
      const folder = join(this.#root, 'packages', name)
      if (!existsSync(join(folder, 'package.json'))) return undefined
      const entry = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).exports[`.${subpath}`]
      path = join(folder, entry.import?.types ?? entry.types)
    }
    if (path && !this.#modules.has(path)) this.#modules.set(path, parseModule(path))
    return this.#modules.get(path)
  }

  /** Returns the declaring module and name of each export. */
  #exportsOf(module) {
    if (module === undefined) return new Map()
    module.resolved ??= new Map([
      ...module.stars.flatMap((from) => [...this.#exportsOf(this.module(from, module.path))]),
      ...[...module.exports].map(([as, source]) => [as, this.#resolve(module, source)]),
    ])
    return module.resolved
  }

  /** Returns `false` for a name that is marked as internal, and no module for one of another project. */
  #resolve(module, { from, name }) {
    if (from === undefined && module.imports.has(name)) return this.#resolve(module, module.imports.get(name))
    const other = from && this.module(from, module.path)
    if (other) return this.#exportsOf(other).get(name) ?? false
    return from === undefined && module.declarations.has(name) ? { module, name } : { name }
  }

  /** @param entries the module of each entry point, by its name */
  addEntries(entries, wasExported) {
    const exported = [...entries].flatMap(([label, module]) =>
      [...this.#exportsOf(module)].filter(([, source]) => source).map(([as, source]) => ({ label, as, ...source })),
    )
    const own = exported.flatMap(({ as, module, name }) =>
      (module?.declarations.get(name) ?? []).map((node) => ({ as, module, node })),
    )
    this.#exported = new Set(own.filter(({ as }) => wasExported(as)).map(({ node }) => node))
    for (const { label, as } of exported) this.facts.add(`${label} exports ${as}`)
    for (const { as, node, module } of own) {
      if (node.type === 'TSInterfaceDeclaration') this.facts.add(`${as} is an interface`)
      this.#add(as, node, module)
    }
  }

  /** Bases, unions and types without a public name are described in place, so that renaming them changes no fact. */
  #addReference(path, node, module, stack) {
    const name = nameOf(node.typeName ?? node.expression ?? node.exprName ?? node)
    const source = name && this.#resolve(module, { name })
    const declarations = source?.module?.declarations.get(source.name)
    if (source && !declarations) {
      this.facts.add(`${path}: ${name}`)
      for (const type of node.typeArguments?.params ?? []) this.#add(path, type, module, stack)
    }
    for (const each of declarations ?? []) {
      const isBase = node.typeName === undefined && node.exprName === undefined
      const isUnion = /Union|IndexedAccess|TypeOperator/.test(
        (each.typeAnnotation ?? each.id.typeAnnotation?.typeAnnotation)?.type,
      )
      const isOpaque =
        this.#exported.has(each) || /Class|Variable/.test(each.type) || path.split('.').length > MAX_DEPTH
      if ((isBase || isUnion || !isOpaque) && !stack.includes(each))
        this.#add(path, each, source.module, [...stack, each])
    }
  }

  #addMembers(path, members, start, module, stack) {
    for (const [index, member] of members.entries()) {
      const before = module.text.slice(members[index - 1]?.end ?? start, member.start)
      if (before.includes('@internal') || member.accessibility === 'private' || member.key?.name === 'private') continue
      const at = `${path}.${member.computed || !member.key ? '[]' : nameOf(member.key)}`
      this.facts.add(member.optional ? `${at} is optional` : at).add(at)
      if (member.kind === 'get') this.#add(at, (member.value ?? member).returnType, module, stack)
      else if (member.kind !== 'set')
        this.#add(at, member.params ? member : (member.value ?? member.typeAnnotation), module, stack)
    }
  }

  #addFunction(path, { params, returnType }, module, stack) {
    const least = params.filter(({ optional, type }) => !optional && type !== 'RestElement').length
    for (let count = least; count <= params.length; count++) this.facts.add(`${path} takes ${count}`)
    for (const [index, param] of params.entries()) this.#add(`${path}(${index})`, param.typeAnnotation, module, stack)
    this.#add(`${path}()`, returnType, module, stack)
  }

  #add(path, node, module, stack = []) {
    if (!node) return
    const members = node.members ?? node.body?.body
    const parts =
      node.types ??
      node.elementTypes ??
      (node.trueType && [node.trueType, node.falseType]) ??
      [node.id?.typeAnnotation ?? node.typeAnnotation ?? node.elementType ?? indexedPart(node)].filter(Boolean)
    if (node.params) this.#addFunction(path, node, module, stack)
    else if (members) {
      for (const base of node.extends ?? [node.superClass]) if (base) this.#addReference(path, base, module, stack)
      this.#addMembers(path, members, (node.body ?? node).start, module, stack)
    } else if (node.typeName || node.exprName) this.#addReference(path, node, module, stack)
    else if (parts.length > 0 && node.type !== 'TSTemplateLiteralType')
      for (const part of parts) this.#add(path, part, module, stack)
    else if (/Keyword|TSLiteralType/.test(node.type) && node.type !== 'TSUndefinedKeyword')
      this.facts.add(`${path}: ${module.text.slice(node.start, node.end).replaceAll('"', "'")}`)
  }
}

/**
 * @param {string} root
 * @param {(name: string) => boolean} wasExported false for a type that had no public name in the version to compare
 * with. Such a type is still described in place, as it was there
 * @returns {string[]}
 */
export const publicFacts = (root, wasExported = () => true) => {
  const surface = new Surface(root)
  const entries = new Map(PACKAGES.map((name) => [`@sojourn/${name}`, surface.module(`@sojourn/${name}`)]))
  const dist = join(root, 'packages/sojourn/dist')
  for (const [, name] of readdirSync(dist).map((file) => /^(.+)\.d\.cts$/.exec(file) ?? []))
    if (name) entries.set(`sojourn/${name}`, surface.module(`./${name}.js`, join(dist, 'index.js')))
  surface.addEntries(entries, wasExported)
  return [...surface.facts].sort()
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  console.log(publicFacts(process.argv[2] ?? fileURLToPath(new URL('../..', import.meta.url))).join('\n'))
