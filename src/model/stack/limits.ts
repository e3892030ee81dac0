/** The limits of stacks. */

/** The most services, networks, secrets and configs of one stack together. */
export const STACK_OBJECTS_MAX = 10_000;
/** The largest request that carries a definition. */
export const STACK_REQUEST_BYTES_MAX = 64 * 1024 * 1024;
/** Revisions kept per stack; the oldest is removed first. */
export const REVISIONS_MAX = 10;
/** The length at which a revision's note is cut. */
export const NOTE_LENGTH_MAX = 1_000;
/** The pages of a revision that has pages. Stored revisions depend on this number. */
export const REVISION_PAGES = 256;

/** How many names of variables a stack remembers of its `.env`. */
export const DOT_ENV_NAMES_MAX = 500;
/** How many settings with a password a stack remembers. */
export const PASSWORD_FIELDS_MAX = 1_000;
