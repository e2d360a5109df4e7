/**
 * Declares admin commands, which talk to a running region. Such a command either calls servers over HTTP (`--admin`),
 * or attaches to the region itself (`--location`). This file adds those flags and creates the clients.
 */
import { ADMIN_FLAGS, type AdminClient, createAdminClients } from '../admin/admin-client.js'
import { rethrowWithUserHint } from '../admin/directory-owner.js'
import type { LocationClient, LocationInvocation } from '../admin/location-client.js'
import { type CliCommand, type CommandResult, command, type Flags, type Invocation } from '../command.js'
import { EXIT, exitCodeOfSignal } from '../exit-codes.js'
import { LOCATION_FLAGS } from '../flags/location-flags.js'

const FLAGS = { ...ADMIN_FLAGS, ...LOCATION_FLAGS }
const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** Runs a command with a client for each `--location`, and detaches afterwards, even after a signal. */
export const withLocationClients = async <T>(
  invocation: LocationInvocation,
  run: (clients: LocationClient[]) => Promise<T>,
): Promise<T> => {
  const { LocationClient } = await import('../admin/location-client.js')
  const clients = LocationClient.createAll(invocation)
  const detach = () => Promise.all(clients.map((client) => client.close()))
  let pendingExit: Promise<never> | undefined
  const onSignal = (signal: (typeof SIGNALS)[number]) => {
    // The first signal detaches and then exits. A second one exits at once.
    const exit = () => process.exit(exitCodeOfSignal(signal))
    pendingExit = pendingExit ? exit() : detach().then(exit, exit)
  }
  for (const signal of SIGNALS) process.on(signal, onSignal)
  try {
    return await run(clients).catch(rethrowWithUserHint)
  } finally {
    // After a signal this never resolves, so calls that were aborted by detaching are not reported as errors.
    await (pendingExit ?? detach())
    for (const signal of SIGNALS) process.off(signal, onSignal)
  }
}

type Clients = readonly [AdminClient, ...AdminClient[]]

/** Like `command`, but adds the flags that select regions. `run` gets a client for each, locations first. */
export const adminCommand = <const F extends Flags>(
  declaration: Omit<Parameters<typeof command>[0], 'flags' | 'run'> & {
    readonly flags: F
    run(invocation: Invocation<F & typeof FLAGS>, clients: Clients): CommandResult
  },
): CliCommand =>
  command({
    ...declaration,
    flags: { ...FLAGS, ...declaration.flags } as typeof FLAGS,
    run(invocation) {
      const { flags, env } = invocation
      const run = async (clients: readonly AdminClient[]) =>
        (await declaration.run(invocation as never, clients as Clients)) ?? EXIT.ok
      if (flags.location === undefined && flags.locationFile === undefined) return run(createAdminClients(flags, env))
      return withLocationClients(invocation, (clients) =>
        run([...clients, ...(flags.admin ? createAdminClients(flags, env) : [])]),
      )
    },
  })
