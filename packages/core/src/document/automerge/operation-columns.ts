/**
 * The ids of the operation columns in an Automerge change chunk, and the codes for actions and value types
 * (https://automerge.org/automerge-binary-format-spec/#operation-columns). The encoders and the decoder share them.
 */

// In the order of their specifications (column id * 16 + type), which is also their order in the chunk. Columns for
// list positions are not needed.
export const OBJECT_ACTOR = 0x01
export const OBJECT_COUNTER = 0x02
export const KEY = 0x15
export const INSERT = 0x34
export const ACTION = 0x42
export const VALUE_META = 0x56
export const VALUE_RAW = 0x57
export const PRED_COUNT = 0x70
export const PRED_ACTOR = 0x71
export const PRED_COUNTER = 0x73
export const COLUMNS = [
  OBJECT_ACTOR,
  OBJECT_COUNTER,
  KEY,
  INSERT,
  ACTION,
  VALUE_META,
  VALUE_RAW,
  PRED_COUNT,
  PRED_ACTOR,
  PRED_COUNTER,
]
export const COLUMN_DEFLATED = 0x08

export const MAKE_MAP = 0
export const SET = 1
export const DEL = 3
export const INC = 5

// The type of a value is in the low four bits of its metadata. The higher bits hold its length in bytes.
export const NULL = 0
export const FALSE = 1
export const TRUE = 2
export const INT = 4
export const F64 = 5
export const STR = 6
export const BYTES = 7
export const COUNTER = 8
export const TIMESTAMP = 9

/** The largest absolute time of a Date, in milliseconds. */
export const MAX_TIMESTAMP = 8.64e15
/** The limit for operation counters, far above those of real sessions. (Automerge stores them in 32 bits.) */
export const MAX_COUNTER = 2 ** 31
