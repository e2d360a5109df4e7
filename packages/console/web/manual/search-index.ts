/** Finds the sections of the manual that match a query. MiniSearch ranks them, by the stems of their words. */
import MiniSearch from 'minisearch'
import { stem } from 'porter2'
import type { Section } from './sections.js'

/** A verb such as "log out" is one word, so that it matches "logout", and not "log". So is an error code. */
export const WORD =
  /\b(?:(?:log(?:s|ged|ging)?|sign(?:s|ed|ing)?)[ -](?:in|out)|back(?:s|ed|ing)? up)\b|[\p{L}\p{N}_]+/giu

const STOP_WORDS = new Set('a an the to of in on for with and or is are do how i my'.split(' '))
/** Stems that mean the same as another one. */
const SYNONYMS = new Map(
  Object.entries({ signin: 'login', signout: 'logout', k8s: 'kubernet', maximum: 'max', postgr: 'postgresql' }),
)
const FIELD_WEIGHTS = { title: 6, page: 2, text: 1 }
/** The weight of a section that is not written for users, such as a file format. */
const BACKGROUND_WEIGHT = 0.3

const wordsOf = (text: string): string[] => text.match(WORD) ?? []

/** The stemmer undoubles the last letter of "adding" and "added", as it rightly does for "logging". */
const stemOf = (word: string): string => stem(word).replace(/^ad$/, 'add')

/** Returns the stem of a word, or null for a stop word. */
const termOf = (word: string): string | null => {
  const lower = word.toLowerCase()
  if (STOP_WORDS.has(lower)) return null
  const term = lower.split(/[ -]/).map(stemOf).join('')
  return SYNONYMS.get(term) ?? term
}

/** Rewrites a query in the manual's way: "log a user out" becomes "log out a user", and "nextjs" becomes "next.js". */
const reworded = (query: string): string =>
  query
    .replace(/\b((?:log|sign)(?:s|ged|ging|ed|ing)?)((?: \S+){1,3}?) out\b/gi, '$1 out$2')
    .replace(/\b(next|node)js\b/gi, '$1.js')

/** Returns the term for a word as it is written. The `=` keeps it apart from the stems, so that no word counts twice. */
const spellingOf = (word: string): string => `=${word.toLowerCase().replace(/[ -]/, '')}`

/**
 * Returns the terms under which the index has a word. An unfinished word can be longer than the stem, so the word is
 * also indexed as it is written. An error code is also indexed by each part, and by its end from each part on. A name
 * such as `maxLifetime` is also indexed by each of its words.
 */
const indexedTermsOf = (word: string): string[] => {
  const term = termOf(word)
  if (term === null) return []
  const parts = word.toLowerCase().split('_')
  const ends = parts.map((_part, index) => parts.slice(index).join('_'))
  const stems = [...parts, ...ends, ...word.split(/(?<=\p{Ll})(?=\p{Lu})/u)].flatMap((each) => termOf(each) ?? [])
  return [...new Set([term, ...ends.map(spellingOf), ...stems])].filter(Boolean)
}

export interface Matches {
  /** The best first. */
  readonly sections: readonly Section[]
  /** True for a word of a text that the query has asked for. */
  readonly isWanted: (word: string) => boolean
}

export type SearchIndex = (query: string) => Matches

/** @param background the sections that rank below the others, unless they match much better */
export const indexSections = (main: readonly Section[], background: readonly Section[] = []): SearchIndex => {
  const sections = [...main, ...background]
  const index = new MiniSearch({ fields: Object.keys(FIELD_WEIGHTS), tokenize: wordsOf, processTerm: indexedTermsOf })
  index.addAll(sections.map((section, id) => ({ ...section, id })))
  /** A word whose stem is not in the index may be unfinished, so its spelling is looked up. */
  const queryTermOf = (word: string): string | null => {
    const term = termOf(word)
    return term === null || index.search(word, { processTerm: termOf }).length > 0 ? term : spellingOf(word)
  }
  return (typed) => {
    const query = reworded(typed)
    const termCount = new Set(wordsOf(query).flatMap((word) => queryTermOf(word) ?? [])).size
    const results = index.search(query, {
      processTerm: queryTermOf,
      boost: FIELD_WEIGHTS,
      boostDocument: (id) => (id < main.length ? 1 : BACKGROUND_WEIGHT),
      // The last word may be unfinished.
      prefix: (_term, place, terms) => place === terms.length - 1,
      // A section needs most of the words, but not all: "Add a region" answers "add a third region".
      filter: ({ queryTerms }) => queryTerms.length > termCount / 2,
    })
    const foundTerms = new Set(results.flatMap(({ terms }) => terms))
    const isWanted = (word: string) => indexedTermsOf(word).some((term) => foundTerms.has(term))
    return { sections: results.map(({ id }) => sections[id]!), isWanted }
  }
}
