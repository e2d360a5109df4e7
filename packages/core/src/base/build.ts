/** The version of this build. */

/** The version and the commit, such as `0.1.0+1a2b3c4`, written into the compiled file by `tools/release/stamp.mjs`. */
export const VERSION: string = '0.0.0+source'
