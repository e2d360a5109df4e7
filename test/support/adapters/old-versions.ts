/**
 * Old versions of frameworks that apps still use, and prereleases. They are not in the manifest, so only
 * `npm run test:all` installs and tests them.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { install } from '../installs/frameworks.js'
import { EVERYTHING } from '../runs.js'

const OLD_VERSIONS = {
  'connect-redis-8': 'npm:connect-redis@8.1.0',
  'express-4': 'npm:express@4.17.1',
  'fastify-4': 'npm:fastify@4.29.1',
  'fastify-6': 'npm:fastify@6.0.0-alpha.6',
  'fastify-cookie-9': 'npm:@fastify/cookie@9.4.0',
  // These versions of @fastify/session load it without declaring it.
  '@fastify/cookie': '11.1.5',
  'fastify-session-10.0': 'npm:@fastify/session@10.0.0',
  'fastify-session-10.9': 'npm:@fastify/session@10.9.0',
  'fastify-session-11.0': 'npm:@fastify/session@11.0.0',
  'hono-4.5': 'npm:hono@4.5.0',
  'koa-2': 'npm:koa@2.0.0',
  'koa-3': 'npm:koa@3.3.1',
  'koa-session-5.0': 'npm:koa-session@5.0.0',
  'koa-session-5.13': 'npm:koa-session@5.13.1',
  'koa-session-6.0': 'npm:koa-session@6.0.0',
  'koa-session-6.4': 'npm:koa-session@6.4.0',
}

const folder = EVERYTHING ? await install('old-versions', OLD_VERSIONS) : undefined

/** The given test cases if this run has the old versions, and otherwise none. */
export const withOldVersions = <const Case>(...cases: Case[]): Case[] => (folder === undefined ? [] : cases)

/** The specifier with which to import a package of the manifest, or an old version by its name above. */
export const specifierOf = (name: string): string =>
  folder !== undefined && name in OLD_VERSIONS
    ? pathToFileURL(createRequire(join(folder, 'package.json')).resolve(name)).href
    : name
