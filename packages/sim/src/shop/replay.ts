/**
 * The command `npm run replay`. It replays clicks of the demo page without a browser, on Sojourn and on a
 * last-writer-wins store, and prints which writes each of them kept or lost.
 */
import { text } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { type Click, LATENCY_MS, LINKS, MAX_CLICKS, QUIET_MS, REGIONS, REPAIRS } from './clicks.js'
import { ShopWorld } from './shop-world.js'

const STEPS_HELP = `  ${REGIONS.join(', ')} with .login, .tea, .honey, .post, .pickup, .logout, .stop or .start
  ${LINKS.join(', ')} with .cut, .heal, or a latency from .${LATENCY_MS.min} to .${LATENCY_MS.max}
  a pause in milliseconds, up to ${QUIET_MS}`

const USAGE = `Replays clicks of the demo page, on Sojourn and on a plain store, in which the last writer wins.

  npm run replay -- --seed 4711 eu.login 200 us.tea ap.honey

  --seed N     the world (4711)
  --random N   then make N random clicks, heal all links and start all regions
  -            read the steps from standard input

Steps:
${STEPS_HELP}

Exits with 1 if Sojourn lost a write, unless that was a delivery (.post or .pickup) which a later one overwrote.
Exits with 2 if the arguments are wrong.`

const CLICK_PATTERN = new RegExp(
  `^(?:(?:${REGIONS.join('|')})\\.(?:login|tea|honey|post|pickup|logout|stop|start)|(?:${LINKS.join('|')})\\.(?:cut|heal|(\\d+)))$`,
)

const parseInteger = (word: string, name: string, min: number, max: number): number => {
  if (/^\d+$/.test(word) && Number(word) >= min && Number(word) <= max) return Number(word)
  throw new Error(`${name} is ${JSON.stringify(word)}; give an integer from ${min} to ${max}`)
}

const parseStep = (word: string): Click | number => {
  if (/^\d/.test(word)) return parseInteger(word, 'a pause', 0, QUIET_MS)
  const match = CLICK_PATTERN.exec(word)
  if (match === null) throw new Error(`${JSON.stringify(word)} is not a step. Steps are:\n${STEPS_HELP}`)
  if (match[1]) parseInteger(match[1], `the latency in ${word}`, LATENCY_MS.min, LATENCY_MS.max)
  return word as Click
}

const readArguments = async () => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { seed: { type: 'string', default: '4711' }, random: { type: 'string' }, help: { type: 'boolean' } },
  })
  const argumentText = positionals.join(' ')
  const script = ((argumentText === '-' ? await text(process.stdin) : argumentText).match(/[^\s,]+/g) ?? []).map(
    parseStep,
  )
  const clickCount = script.filter((step) => typeof step === 'string').length
  if (clickCount > MAX_CLICKS) throw new Error(`${clickCount} clicks are given; a world takes at most ${MAX_CLICKS}`)
  return {
    script,
    seed: parseInteger(values.seed, '--seed', 1, Number.MAX_SAFE_INTEGER),
    random: parseInteger(values.random ?? '0', '--random', 0, Math.max(0, MAX_CLICKS - clickCount - REPAIRS.length)),
    help: values.help || process.argv.length === 2,
  }
}

const replay = async ({
  seed,
  script,
  random: randomClickCount,
}: Awaited<ReturnType<typeof readArguments>>): Promise<void> => {
  const world = await ShopWorld.open(seed)
  const { sojourn, blob } = world
  for (const step of script) {
    if (typeof step === 'string' && !world.allows(step)) console.log(`skipped ${step}: its button is disabled then`)
    await world.play([step])
  }
  const scriptedWrites = [...world.writes]
  for (let click = 0; click < randomClickCount; click++) await world.clickAtRandom()
  await world.play([...(randomClickCount > 0 ? REPAIRS : []), QUIET_MS])
  for (const write of scriptedWrites) {
    const name = `#${write.number} ${write.region}.${write.action}`.padEnd(16)
    console.log(`${name} Sojourn: ${sojourn.verdictOn(write).padEnd(11)} plain store: ${blob.verdictOn(write)}`)
  }
  for (const [name, { fates, lost, agrees }] of Object.entries({ Sojourn: sojourn, 'plain store': blob }))
    console.log(`${name}: ${fates.size} acknowledged, ${lost} lost, regions ${agrees ? 'agree' : 'differ'}`)
  console.log(`seed ${seed}, fingerprint ${world.fingerprint}`)
  if ([...sojourn.fates.values()].some(({ isLost, lostTo }) => isLost && !lostTo)) process.exitCode = 1
}

await readArguments().then(
  (parsedArguments) => (parsedArguments.help ? console.log(USAGE) : replay(parsedArguments)),
  (error: Error) => {
    console.error(error.message)
    process.exitCode = 2
  },
)
