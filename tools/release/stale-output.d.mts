export const isStaleOutput: (folder: string, file: string) => boolean
