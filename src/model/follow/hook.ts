/** The webhook by which a git server reports a push (ADR 163). */

/** The stack's name follows it. */
export const HOOK_PATH = '/hooks/git/';
/** With this prefix and 32 bytes in base64, a secret is also a valid signing token for GitLab. */
export const HOOK_SECRET_PREFIX = 'whsec_';

export interface SourceHook {
  /** Empty if the dashboard has neither a host nor a port on the manager that was called. */
  readonly url: string;
  readonly path: string;
  readonly secret: string;
}
