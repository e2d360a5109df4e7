export const answer: (url: string, session: object) => Promise<object>
export const respondTo: (url: string, session: object, throws?: Record<string, () => unknown>) => Promise<Response>
export const onDropped: () => void
export const isEnding: (url: string) => boolean
