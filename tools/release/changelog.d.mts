/** Types of changelog.mjs, for its test. */
export declare const released: (changelog: string, version: string) => string
