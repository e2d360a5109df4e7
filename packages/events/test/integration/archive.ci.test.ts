/** Erasing a subject from the archive in a directory. */
import { appendFile, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { archiveSink } from '@sojourn/events'
import { openArchive } from 'sojourn/events'
import { describe, expect, it } from 'vitest'
import { archiveCases, endOn } from '#support/services/archive-cases.js'
import { opened, scratchDirectory } from '#support/services/sinks.js'
import { DirectoryStore } from '../../src/archive/directory.js'
import { writeEntries } from '../../src/archive/sink.js'
import { entriesOf } from '../../src/archive/store.js'

describe('the archive in a directory', () => {
  archiveCases(async () => `file:${await scratchDirectory()}`)

  it('erasing a user removes even their half-written lines, and keeps lines that are appended meanwhile', async () => {
    const directory = await scratchDirectory()
    const to = `file:${directory}`
    const sink = await opened(archiveSink({ to }))
    const end = (id: number) =>
      endOn(1, { subject: id % 2 ? 'jürgen' : 'bob', device: 'ü'.repeat(200) }, { id: `${id}` })
    await sink.send(Array.from({ length: 400 }, (_, id) => end(id)))
    const file = join(directory, '2026-01-01.ndjson')
    await appendFile(file, '{"id":"torn","subject":"jürgen","han')
    const archive = await openArchive(to)
    expect((await Promise.all([archive.forget('jürgen'), sink.send([end(400)])]))[0]).toBe(200)
    expect(await readFile(file, 'utf8')).not.toContain('jürgen')
    expect(await archive.find({ limit: 1_000 })).toHaveLength(201)
  })

  it('erasing a user also removes an entry that is still being written', async () => {
    const directory = await scratchDirectory()
    const store = new DirectoryStore(directory)
    await store.create()
    const archive = await openArchive(`file:${directory}`)
    const insert = store.insert.bind(store)
    store.insert = (entries) => archive.forget('ada').then(() => insert(entries))
    await writeEntries(entriesOf(endOn(-1_000, { subject: 'ada' })), store)
    expect(await archive.find()).toEqual([])
  })
})
