/** One process of `sojourn serve`. Its state and addresses are read from its log. */

import { fileURLToPath } from 'node:url'
import { Child } from './child.js'
import type { Address } from './proxy.js'

export const BIN = fileURLToPath(new URL('../../../packages/cli/bin/sojourn.js', import.meta.url))

export interface LogLine {
  readonly level?: string
  readonly msg?: string
  readonly code?: string
  readonly why?: string
  readonly listeners?: { readonly [name in 'links' | 'clients' | 'admin']?: Address }
}

export class ServeProcess extends Child {
  state: 'starting' | 'open' | 'ready' = 'starting'
  listeners: LogLine['listeners']

  /** @param print gets each line of its output, with the fields of a line of JSON */
  constructor(flags: readonly string[], env: NodeJS.ProcessEnv, print: (line: string, fields: LogLine) => void) {
    super([BIN, 'serve', ...flags], { env, print: (line) => print(line, this.#read(line)) })
  }

  #read(line: string): LogLine {
    const fields: LogLine = line.startsWith('{"') ? JSON.parse(line) : {}
    if (fields.listeners && (fields.msg === 'open' || fields.msg === 'ready')) {
      this.listeners = fields.listeners
      this.state = fields.msg
    }
    return fields
  }

  /** Asks its admin listener. Resolves with undefined if that does not answer. */
  async ask(path: string, init?: RequestInit): Promise<Response | undefined> {
    const at = this.listeners?.admin
    return at && fetch(`http://${at.host}:${at.port}${path}`, init).catch(() => undefined)
  }
}
