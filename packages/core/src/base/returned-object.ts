/**
 * Its constructor returns the given object instead of `this`, so a subclass adds its private fields to that object.
 * They cannot be seen, printed or copied. A WeakMap would also work, but slows the garbage collector.
 */
export class ReturnedObject {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: that is what it is for.
    return object
  }
}
