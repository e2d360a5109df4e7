/** The option `memory`, and the limits that follow from it. */
import os from 'node:os'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { DEFAULT_LIMITS, LIMITS } from '../../src/api/limits.js'
import { cacheWeight, memoryShortage } from '../../src/base/options/memory.js'
import { group, MEMORY_OPTION, settingsReader } from '../../src/base/options/option-table.js'
import { controlGroupLimit } from '../../src/base/ports/available-memory.js'

const MB = 2 ** 20
const read = settingsReader({ memory: MEMORY_OPTION, limits: group(LIMITS) }, 'openRegion')
const inContainerOf = (bytes: number) => vi.spyOn(process, 'constrainedMemory').mockReturnValue(bytes)

afterEach(() => vi.restoreAllMocks())

describe('the option memory', () => {
  it.each([
    '64MB',
    '64 MB',
    '64mb',
    '64M',
    '64m',
    '64Mi',
    '64MiB',
    ' 64MB\r\n',
    '0.0625GB',
    '65536kB',
    '67108864',
    64 * MB,
  ])('a size is read as people write it: %j', (memory) =>
    expect(read({ memory: memory as number }).memory).toBe(64 * MB),
  )

  it.each([64, '64', '7MB', '', 'MB', '1,5GB', '25%', '-64MB', '64 megabytes', Infinity, Number.NaN, true, null])(
    'a size that is unclear or cannot work is refused with the allowed values: %j',
    (memory) => expect(() => read({ memory: memory as number })).toThrow(/memory is .*; give a size of 8 MB or more/),
  )

  it.each([
    [32, 8],
    [256, 32],
    [1_024, 128],
  ])('the default fits the container: %i MB', (container, budget) => {
    inContainerOf(container * MB)
    expect(read({}).memory).toBe(budget * MB)
  })

  it('the limits follow the budget, and a limit that is given overrides it', () => {
    expect(read({ memory: '256MB' }).limits).toEqual(DEFAULT_LIMITS)
    const { limits } = read({ memory: '32MB', limits: { maxCacheEntries: 7, maxCacheBytes: undefined } })
    expect(limits).toMatchObject({
      maxCacheEntries: 7,
      maxCacheBytes: DEFAULT_LIMITS.maxCacheBytes / 8,
      maxSessionBytes: DEFAULT_LIMITS.maxSessionBytes,
    })
  })

  it.each([8, 32, 256, 4_096])('the full caches and buffers of a replica fit into %i MB', (megabytes) => {
    const { memory, limits } = read({ memory: megabytes * MB })
    const cache = cacheWeight({ entries: limits.maxCacheEntries, bytes: limits.maxCacheBytes })
    const buffers = 2 * limits.maxWriteBufferBytes + 2 * limits.checkpointBytes + limits.maxRecentBytes
    expect(cache + buffers).toBeLessThan(memory * (megabytes === 8 ? 1.1 : 0.7))
  })

  it('a budget that the container cannot hold causes a warning with the remedy', () => {
    expect(memoryShortage(32 * MB, 256 * MB)).toBeUndefined()
    expect(memoryShortage(256 * MB, 256 * MB)).toMatch(/can need 608 MB .* has 256 MB .* or lower `memory`$/)
    expect(memoryShortage(8 * MB, 64 * MB)).toMatch(/Give its container more$/)
  })
})

describe("the container's memory", () => {
  const limitWith = (groups: string | undefined, files: Record<string, string>) =>
    controlGroupLimit((path) => (path === '/proc/self/cgroup' ? groups : files[path.replace('/sys/fs/cgroup', '')]))

  it("is the lowest limit of the process's control group and its parents", () => {
    const files = {
      '/ecs/task/app/memory.max': 'max\n',
      '/ecs/task/memory.max': `${512 * MB}\n`,
      '/ecs/memory.max': `${2_048 * MB}\n`,
      '/ecs/other/memory.max': `${64 * MB}\n`,
    }
    expect(limitWith('0::/ecs/task/app\n', files)).toBe(512 * MB)
  })

  it('includes the hidden parents in version 1 of control groups', () => {
    const files = { '/memory/memory.stat': `cache 0\nhierarchical_memory_limit ${512 * MB}\n` }
    expect(limitWith('5:cpu,cpuacct:/ecs/task/app\n4:memory:/ecs/task/app\n0::/\n', files)).toBe(512 * MB)
  })

  it.each(['0::/\n', '', undefined])('has no limit if none is visible: %j', (groups) =>
    expect(limitWith(groups, { '/memory.max': 'max\n' })).toBe(Number.POSITIVE_INFINITY),
  )

  it('is assumed if the runtime refuses to tell, as Deno does without --allow-sys', () => {
    inContainerOf(0)
    vi.spyOn(os, 'totalmem').mockImplementation(() => {
      throw new Error('Requires sys access')
    })
    expect(read({}).memory).toBe(128 * MB)
  })
})
