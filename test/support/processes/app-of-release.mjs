// An app with the Sojourn of its working directory. It opens a region or a client, and makes the calls that it is sent.
import { createRequire } from 'node:module'

const [entryPoint, opener, options] = JSON.parse(process.argv[2])
const sessions = await createRequire(`${process.cwd()}/`)(entryPoint)[opener](options)

/** The calls whose arguments or results cannot be sent between processes. */
const OWN_CALLS = {
  append: (id, item) => sessions.update(id, (draft) => void draft.list.push(item)),
  async handles() {
    const handles = []
    for await (const { handle } of sessions.sessions()) handles.push(handle)
    return handles
  },
}

process.on('message', async ({ number, name, args }) => {
  try {
    process.send({ number, result: await (OWN_CALLS[name] ?? sessions[name]).apply(sessions, args) })
  } catch ({ code, message }) {
    process.send({ number, error: { code, message } })
  }
})
process.on('disconnect', () => process.exit())
process.send('open')
