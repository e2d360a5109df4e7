/** Formats the description of an option for docstrings and tables. */

/** The default as a caller would write it, if there is one. */
export const fallbackOf = ({ fallback, otherwise }) => {
  if (fallback === undefined || otherwise !== undefined) return otherwise
  if (typeof fallback !== 'object') return fallback === '' ? 'none' : `\`${fallback}\``
  return Object.keys(fallback).length === 0 ? 'none' : JSON.stringify(fallback)
}

/** True unless the type already shows the allowed values. */
export const needsAllowed = ({ type = '', allowed, inside }) => {
  if (inside) return false
  if (type === 'number') return allowed !== 'a whole number, 1 or more'
  return !type.includes("'") && (/string|^\{/.test(type) || allowed.startsWith('one of '))
}

/** The description and the allowed values. */
export const textOf = (option) => (needsAllowed(option) ? `${option.about}. Give ${option.allowed}` : option.about)
