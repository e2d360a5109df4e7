/** Converts byte arrays to the forms that database drivers accept. */

/** Returns a Buffer over the same memory, without copying. */
export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

export const toHex = (bytes: Uint8Array): string => asBuffer(bytes).toString('hex')
