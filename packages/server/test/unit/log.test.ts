/** The lines of a server's log. */
import { SojournError } from '@sojourn/core'
import { openLog } from '@sojourn/server'
import { expect, it } from 'vitest'

const linesOf = (level: string, use: (log: ReturnType<typeof openLog>) => void): Record<string, unknown>[] => {
  const lines: Record<string, unknown>[] = []
  use(openLog(level, 'eu', { write: (line) => void lines.push(JSON.parse(line)) }))
  return lines.map(({ time, ...line }) => {
    expect(time).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/)
    return line
  })
}

it('the logger writes level, region, fields and message, and drops lines below the configured level', () => {
  const lines = linesOf('info', (log) => {
    log.debug('not written')
    log.info('stopping')
    log.warn({ listener: 'admin', port: 7402 }, 'slow')
  })
  expect(lines).toEqual([
    { level: 'info', region: 'eu', msg: 'stopping' },
    { level: 'warn', region: 'eu', listener: 'admin', port: 7402, msg: 'slow' },
  ])
  expect(linesOf('silent', (log) => log.fatal('not written'))).toEqual([])
})

it('the logger writes a message with percent signs as it is', () => {
  const lines = linesOf('info', (log) => {
    log.info('100%% of %s')
    log.info({ n: 1 }, '100%% of %j')
  })
  expect(lines.map(({ msg }) => msg)).toEqual(['100%% of %s', '100%% of %j'])
})

it('the logger writes an error with its code, stack and cause, even if it is circular', () => {
  const circular = Object.assign(new Error('outer'), { self: {} })
  circular.self = circular
  const lines = linesOf('info', (log) => {
    log.error({ err: new SojournError('STORE_FAILED', 'no space', { cause: new Error('ENOSPC') }) }, 'unexpected')
    log.error({ err: circular }, 'unexpected')
    // The error of a connection that fails to every address of a host.
    log.error({ err: new AggregateError([new Error('refused'), new Error('unreachable')]) }, 'unexpected')
  })
  expect(lines[0]).toMatchObject({
    err: {
      type: 'SojournError',
      code: 'STORE_FAILED',
      stack: expect.stringContaining('log.test'),
      cause: { message: 'ENOSPC' },
    },
    msg: 'unexpected',
  })
  const err = expect.stringContaining('Error: outer\n    at')
  expect(lines[1]).toEqual({ level: 'error', region: 'eu', err, msg: 'unexpected' })
  expect(lines[2]).toMatchObject({ err: { errors: [{ message: 'refused' }, { message: 'unreachable' }] } })
})
