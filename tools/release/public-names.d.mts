export const publicFacts: (root: string, wasExported?: (name: string) => boolean) => string[]
