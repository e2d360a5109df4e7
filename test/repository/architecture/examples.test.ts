/** The docstring of every public function has an example call. */

import * as automerge from '@sojourn/automerge'
import * as client from '@sojourn/client'
import * as core from '@sojourn/core'
import * as postgres from '@sojourn/engines/postgres'
import * as events from '@sojourn/events'
import * as identity from '@sojourn/identity'
import * as express from '@sojourn/middleware/express'
import * as net from '@sojourn/net'
import * as replica from '@sojourn/replica'
import * as server from '@sojourn/server'
import * as store from '@sojourn/store'
import { describe, expect, it } from 'vitest'
import { readSource, sourceFiles } from '#support/sources.js'

const FACES = { automerge, client, core, events, express, identity, net, postgres, replica, server, store }

const sources = sourceFiles()
  .filter((path) => path.includes('/src/'))
  .map(readSource)

/** True if the docstring of this declaration has an example. */
const hasExample = (name: string): boolean => {
  const declared = new RegExp(
    `(/\\*\\*(?:(?!\\*/)[\\s\\S])*\\*/\\s*)?export (?:const|class|async function|function) ${name}\\b`,
  )
  return sources.some(({ text }) => declared.exec(text)?.[1]?.includes('@example'))
}

describe('[FACE-3] examples in doc comments', () => {
  it.each(Object.entries(FACES))(
    'every public function of @sojourn/%s has an example in its doc comment',
    (_name, face) => {
      const functions = Object.entries(face).filter(([, value]) => typeof value === 'function')
      expect(functions.length).toBeGreaterThan(0)
      expect(functions.map(([name]) => name).filter((name) => !hasExample(name))).toEqual([])
    },
  )

  it('every method of the session API has an example in its doc comment', () => {
    const { text } = readSource('packages/core/src/api/session.ts')
    const api = text.slice(text.indexOf('export interface SessionApi'))
    const methods = [...api.matchAll(/^ {2}(\w+)(?:<[^>]*>)?\(/gm)].map(([, name]) => name!)
    expect(methods).toContain('update')
    const without = methods.filter((name) => {
      const before = api.slice(0, api.search(new RegExp(`^ {2}${name}\\b`, 'm')))
      return !before.slice(before.lastIndexOf('/**')).includes('@example')
    })
    expect(without).toEqual([])
  })
})
