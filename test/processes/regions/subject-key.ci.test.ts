/** The warning about a changed subject key. A process prints it once, so each case has its own. */
import { afterEach, expect, it } from 'vitest'
import { runSnippet } from '#support/pages/snippets.js'
import { closeOpened, temporary } from '#support/regions/replica.js'

afterEach(closeOpened)

it.each([
  {
    held: 'a login and its own subjectKey',
    first: { subjectKey: 'the key of all subjects' },
    subject: 'ada',
    warns: false,
  },
  { held: 'only a visitor', first: {}, subject: undefined, warns: false },
  { held: 'a login', first: {}, subject: 'ada', warns: true },
])(
  'a restart with another secret warns only if it hides live logins from logouts: $held',
  async ({ first, subject, warns }) => {
    const options = JSON.stringify({ region: 'eu', location: await temporary(), ...first })
    const code = `
      import { openRegion } from 'sojourn'
      const before = await openRegion({ ...${options}, secret: 'the first secret of this region' })
      await before.create({}, ${JSON.stringify({ subject })})
      await before.close()
      const after = await openRegion({ ...${options}, secret: 'the second secret of this region' })
      await after.close()`
    await using program = await runSnippet({ code })
    expect(await program.ended(), program.output()).toBe(0)
    expect(program.output().includes('SOJOURN_SUBJECT_KEY_CHANGED')).toBe(warns)
  },
)
