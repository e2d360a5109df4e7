/**
 * A draft whose text Automerge merges character by character. Mount it with
 * `app.use(session({ sessions, ...options }), router)`.
 *
 * A device downloads the draft, edits it, and uploads it as `application/octet-stream`. The session holds the
 * document's bytes under a hash of its heads, so concurrent saves all stay, also across regions, until the next one
 * combines them. Each of them counts towards `limits.maxSessionBytes`. After status 413, delete `req.session.draft`,
 * and paste the text into a new download.
 */
import { createHash } from 'node:crypto'
import { change, getHeads, hasHeads, init, load, merge, save } from '@automerge/automerge'
import express from 'express'

// Every region must start from the same change.
const blank = save(change(init('00'), { time: 0 }, (draft) => (draft.text = '')))
const mergeAll = (files) => files.reduce((draft, file) => merge(draft, load(file)), load(blank))
const isDraft = (file) => {
  try {
    return hasHeads(load(file), getHeads(load(blank)))
  } catch {
    return false
  }
}

export const options = { subject: (session) => session.user, merge: ['/draft'] }
export const router = express.Router()

router.use('/draft', (req, res, next) => (req.session.user ? next() : res.sendStatus(401)))

router.get('/draft', (req, res) => {
  const draft = mergeAll(Object.values(req.session.draft ?? {}))
  res.send(Buffer.from(save(draft)))
})

router.put('/draft', express.raw({ limit: '64kb' }), (req, res) => {
  if (!isDraft(req.body)) return res.sendStatus(400)
  const files = req.session.draft ?? {}
  const draft = mergeAll([...Object.values(files), req.body])
  const bytes = save(draft)
  if (bytes.length > 64_000) return res.sendStatus(413)
  const key = createHash('sha256').update(getHeads(draft).join()).digest('hex')
  for (const other of Object.keys(files)) if (other !== key) delete files[other]
  files[key] ??= bytes
  req.session.draft = files
  res.sendStatus(204)
})
