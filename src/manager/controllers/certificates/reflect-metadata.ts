/**
 * A minimal polyfill of the `Reflect` metadata functions that the dependency injection container of
 * `@peculiar/x509` requires. Import it before `acme-client`, which loads that package.
 *
 * The container only queries constructor parameters of classes that have none, so a map per target is enough. A full
 * polyfill that is already loaded is kept.
 *
 * npm ignores the overrides of an installed package. There `acme-client` has an older `@peculiar/x509`, which loads the
 * full polyfill after this one. That reads the existing metadata through `hasOwnMetadata` and `getOwnMetadataKeys`.
 */
type Metadata = Map<unknown, unknown>;

interface MetadataReflect {
  getMetadata?: (key: unknown, target: object) => unknown;
  getOwnMetadata?: (key: unknown, target: object) => unknown;
  getOwnMetadataKeys?: (target: object) => unknown[];
  hasOwnMetadata?: (key: unknown, target: object) => boolean;
  defineMetadata?: (key: unknown, value: unknown, target: object) => void;
}

const tables = new WeakMap<object, Metadata>();
const reflect = Reflect as MetadataReflect;

if (reflect.getMetadata === undefined) {
  const own = (key: unknown, target: object): unknown => tables.get(target)?.get(key);
  reflect.getOwnMetadata = own;
  reflect.getOwnMetadataKeys = (target) => [...(tables.get(target)?.keys() ?? [])];
  reflect.hasOwnMetadata = (key, target) => tables.get(target)?.has(key) === true;
  reflect.getMetadata = (key, target) => {
    for (let at: object | null = target; at !== null; at = Object.getPrototypeOf(at) as object | null) {
      const value = own(key, at);
      if (value !== undefined) return value;
    }
    return undefined;
  };
  reflect.defineMetadata = (key, value, target) => {
    const table = tables.get(target) ?? new Map<unknown, unknown>();
    table.set(key, value);
    tables.set(target, table);
  };
}
