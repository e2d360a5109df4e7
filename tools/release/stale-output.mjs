/** Recognizes the files that the compiler leaves in `dist` after their source was moved or deleted. */
import { existsSync } from 'node:fs'
import { join, relative, sep } from 'node:path'

/** The folders of `dist` that bundlers write anew each time. */
const BUNDLES = ['commonjs', 'pages']
const COMPILED = /\.(?:d\.([cm]?)ts|([cm]?)js)$/

/** True if a file of the package in `folder` was compiled from a source that no longer exists. */
export const isStaleOutput = (folder, file) => {
  const [top, ...path] = relative(folder, file).split(sep)
  if (top !== 'dist' || BUNDLES.includes(path[0]) || !COMPILED.test(file)) return false
  return !existsSync(join(folder, 'src', ...path).replace(COMPILED, '.$1$2ts'))
}
