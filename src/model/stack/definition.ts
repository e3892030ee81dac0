/** What a client sends to deploy a stack. It is plain JSON, and refers to other objects by name. */
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../spec.ts';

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

/** A variable that earlier releases read differently from the same files, for example with its quotes. */
export interface FormerValue {
  readonly service: string;
  /** The name of an init container or sidecar. Absent: the main container. */
  readonly container?: string;
  readonly variable: string;
  /** The value that earlier releases deployed. */
  readonly value: string;
  /** Where it is written: `app.env:3`. */
  readonly origin: string;
}

/** The desired objects of a stack. Network targets are names, and the ids of secrets and configs are empty. */
export interface StackDefinition {
  readonly name: string;
  readonly services: readonly ServiceSpec[];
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
  /** Where the files declare each object (`compose.yml:12: configs.app`), by `KIND/NAME`. Errors quote it. */
  readonly origins?: Readonly<Record<string, string>>;
  /** A deployed service that still has one of these values keeps it. */
  readonly formerValues?: readonly FormerValue[];
  readonly package?: StackPackage;
}
