/** What a client sends to deploy a stack. It is plain JSON, and refers to other objects by name. */
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../spec.ts';

/** Leaves room for the rest of a volume's or image's name, which may have 255 characters. */
export const STACK_NAME_LENGTH_MAX = 160;
export const STACK_NAME = new RegExp(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,${STACK_NAME_LENGTH_MAX - 1}}$`);
export const STACK_NAME_RULE = `use up to ${STACK_NAME_LENGTH_MAX} letters, digits, "-", "_" and ".", starting with a letter or digit`;

export type StackObjectKind = 'service' | 'network' | 'secret' | 'config';

/** The package that a stack was installed from. */
export interface StackPackage {
  readonly name: string;
  readonly version: string;
  /** The package's file name, for errors, and its text. */
  readonly file: string;
  readonly text: string;
  /** The options that the user set, except secret ones. */
  readonly values: Readonly<Record<string, string>>;
}

/** A value that earlier releases read differently from the same files, for example with its quotes. */
export interface FormerValue {
  readonly service: string;
  /** The name of an init container or sidecar. Absent: the main container. */
  readonly container?: string;
  /** The field of the container's spec. Absent: `env`. */
  readonly field?: 'env' | 'labels' | 'command' | 'args' | 'mounts';
  /** The name of the variable or label, the compose key of a command, or the target of a volume. */
  readonly variable: string;
  /** The value that earlier releases deployed: a command as a JSON list, a volume by its name or host path. */
  readonly value: string;
  /** Where it is written: `app.env:3`. */
  readonly origin: string;
}

/** The content that earlier releases gave a secret or config from the same files. */
export interface FormerPayload {
  readonly kind: 'secret' | 'config';
  readonly name: string;
  /** In base64. */
  readonly data: string;
  readonly origin: string;
}

/** A setting into which the files have put a variable that looks like a password. */
export interface PasswordField {
  /** Of the service or config. */
  readonly name: string;
  /** As in a `FieldChange`. */
  readonly path: readonly string[];
}

/** The desired objects of a stack. Network targets are names, and the ids of secrets and configs are empty. */
export interface StackDefinition {
  readonly name: string;
  readonly services: readonly ServiceSpec[];
  /** Names of services that the files have but do not deploy, for their profiles. Pruning leaves them as they are. */
  readonly disabledServices?: readonly string[];
  readonly networks: readonly NetworkSpec[];
  readonly secrets: readonly SecretSpec[];
  readonly configs: readonly ConfigSpec[];
  /** Names of objects that must exist already. */
  readonly external: {
    readonly networks: readonly string[];
    readonly secrets: readonly string[];
    readonly configs: readonly string[];
  };
  /** Names of the secrets and configs that get a new version when their content changes. */
  readonly versioned: { readonly secrets: readonly string[]; readonly configs: readonly string[] };
  /** Where the files declare each object (`compose.yml:12: configs.app`), by `KIND/NAME`. Errors quote it. A volume that it lacks keeps its policy. */
  readonly origins?: Readonly<Record<string, string>>;
  /** A deployed service that still has one of these values keeps it. */
  readonly formerValues?: readonly FormerValue[];
  /** An existing secret or config that still has one of these contents keeps it. */
  readonly formerPayloads?: readonly FormerPayload[];
  readonly package?: StackPackage;
  /** Diffs and the audit log hide their values. Since feature level 10. */
  readonly passwordFields?: readonly PasswordField[];
}
