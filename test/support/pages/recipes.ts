/** The recipes of examples/recipes, which the manual points to. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Router } from 'express'
import { ROOT } from '../sources.js'

interface Recipe {
  /** The options that its session middleware needs. */
  readonly options: { readonly counters?: string[]; readonly merge?: string[] }
  readonly router: Router
}

export const importRecipe = (name: 'cart' | 'drafts'): Promise<Recipe> =>
  import(pathToFileURL(join(ROOT, `examples/recipes/${name}.js`)).href)
