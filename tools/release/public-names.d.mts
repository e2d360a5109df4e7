export const publicFacts: (root: string) => string[]
