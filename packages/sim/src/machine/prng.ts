/** The seeded random generator from which the simulator takes all randomness, so that a seed reproduces a run. */
import { createHash } from 'node:crypto'
import type { Random } from '@sojourn/core/internal'

/** xoshiro128** (Blackman and Vigna), seeded with SHA-256 of a label. It is not suitable for secrets. */
export class Prng implements Random {
  readonly #label: string
  readonly #state: Uint32Array

  constructor(label: string) {
    this.#label = label
    const digest = createHash('sha256').update(label).digest()
    this.#state = new Uint32Array([0, 4, 8, 12].map((offset) => digest.readUInt32LE(offset)))
  }

  /** Derives an independent generator. Drawing from it does not affect this one. */
  fork(label: string): Prng {
    return new Prng(`${this.#label}/${label}`)
  }

  #nextUint32(): number {
    const state = this.#state
    const product = Math.imul(state[1]!, 5)
    const result = Math.imul((product << 7) | (product >>> 25), 9) >>> 0
    const shifted = state[1]! << 9
    state[2]! ^= state[0]!
    state[3]! ^= state[1]!
    state[1]! ^= state[2]!
    state[0]! ^= state[3]!
    state[2]! ^= shifted
    state[3] = (state[3]! << 11) | (state[3]! >>> 21)
    return result
  }

  /** Returns a number in [0, 1). */
  fraction(): number {
    return this.#nextUint32() / 2 ** 32
  }

  chance(probability: number): boolean {
    return this.fraction() < probability
  }

  /** Returns an integer from `min` to `max`, inclusive. */
  int(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1))
  }

  between(min: number, max: number): number {
    return min + this.fraction() * (max - min)
  }

  /** Draws from an exponential distribution: mostly small values, and sometimes one far above the mean. */
  exponential(mean: number): number {
    return -Math.log(1 - this.fraction()) * mean
  }

  pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.fraction() * list.length)]!
  }

  /** Picks one of the names, with a probability proportional to its weight. */
  weighted<K extends string>(weights: { readonly [name in K]?: number }): K {
    const entries = Object.entries(weights) as [K, number][]
    let remainingWeight = this.fraction() * entries.reduce((sum, [, weight]) => sum + weight, 0)
    for (const [name, weight] of entries) {
      remainingWeight -= weight
      if (remainingWeight < 0) return name
    }
    return entries.at(-1)![0]
  }

  shuffled<T>(list: readonly T[]): T[] {
    const shuffled = [...list]
    for (let i = shuffled.length - 1; i > 0; i--) {
      const j = this.int(0, i)
      ;[shuffled[i], shuffled[j]] = [shuffled[j]!, shuffled[i]!]
    }
    return shuffled
  }

  bytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#nextUint32() & 0xff)
  }
}
