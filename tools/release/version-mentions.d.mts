/** Types of version-mentions.mjs, for its test. */
export declare const filesWithVersion: (root: string) => string[]
export declare const withVersion: (text: string, version: string) => string
