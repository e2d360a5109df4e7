/**
 * The environment of a program that a test starts. It has no setting of the developer's shell, which could change the
 * result. It keeps the run's cache of compiled code (see `scratch.ts`), without which each start takes much longer.
 */
export const BARE_ENV = { PATH: process.env.PATH, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE }
