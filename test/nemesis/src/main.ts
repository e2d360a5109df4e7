/**
 * The runner of the nemesis: picks a scenario, reads its flags, plays it, and turns its verdict into an exit code.
 *
 * Scenarios share arguments, interrupts and cleanup, but no driver of traffic, because each checker needs its own kind
 * of history.
 */

import { newSignal } from './pause.js'
import { describeFlags, readArguments, type Scenario, UsageError } from './scenario.js'

/** Only the chosen scenario is loaded, because some need the drivers of databases. */
const SCENARIOS: { readonly [name: string]: () => Promise<{ readonly scenario: Scenario }> } = {
  servers: () => import('./servers/scenario.js'),
  processes: () => import('./processes/scenario.js'),
  moves: () => import('./moves/scenario.js'),
  days: () => import('./days/scenario.js'),
  links: () => import('./links/scenario.js'),
  soak: () => import('./soak/scenario.js'),
}

const EXIT = { passed: 0, failed: 1, usage: 2, interrupted: 130 } as const

const args = process.argv.slice(2)
const { scenario } = await SCENARIOS[Object.hasOwn(SCENARIOS, args[0] ?? '') ? args.shift()! : 'servers']!()

const USAGE = `${scenario.about}

Flags:
${describeFlags(scenario.flags)}

Ends with 0 if the run passes, 1 if it fails, 2 if the arguments are wrong, and 130 after an interrupt, which leaves
no process, mount or directory behind.
All scenarios: npm run nemesis -- ${Object.keys(SCENARIOS).join('|')} --help`

let interrupt: AbortController | undefined
const catchInterrupt = () => {
  interrupt ??= newSignal()
  return interrupt.signal
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => (interrupt?.signal.aborted === false ? interrupt.abort() : process.exit(EXIT.interrupted)))
// Each process, service and directory of a run listens for the exit.
process.setMaxListeners(0)

try {
  if (args.includes('--help')) console.log(USAGE)
  else {
    const { options, cases } = readArguments(scenario, args)
    const hasPassed = await scenario.play(options, { cases, catchInterrupt })
    process.exitCode = !hasPassed ? EXIT.failed : interrupt?.signal.aborted ? EXIT.interrupted : EXIT.passed
  }
} catch (error) {
  const isUsage = error instanceof UsageError || String((error as { code?: unknown }).code).startsWith('ERR_PARSE_ARGS')
  console.error(isUsage ? `${(error as Error).message}\n\n${USAGE}` : error)
  process.exitCode = isUsage ? EXIT.usage : EXIT.failed
}
// The exit ends all that the scenario has left running. Pipes must have taken the output first.
process.stdout.write('', () => process.exit())
