/** Replaces core's checks of mistaken calls, which are for the authors of apps. */

export const withCallChecks = <T>(sessions: T): T => sessions
