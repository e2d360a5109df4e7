/** Replaces core's warnings about mistaken calls, which are for the authors of apps. */

export const withCallWarnings = <T>(sessions: T): T => sessions
