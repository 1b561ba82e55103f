// Reads the store from the settings of handlers.
import { storeUrl } from "../program";
import type { HandlersOptions } from "./options";

/** As in the relay, `storeOptions` win over the URL. */
function optionOf({ store, storeOptions }: HandlersOptions, name: string): string | null {
  return storeOptions?.[name] ?? new URLSearchParams(/\?.*/.exec(store)?.[0]).get(name);
}

/** With `ssl=true`, pg checks the server's certificate, while the relay would only encrypt. */
export function storeOf(options: HandlersOptions): string {
  const url = storeUrl(options.store, "service");
  if (!/^postgres(ql)?:/i.test(url) || optionOf(options, "sslmode")) return url;
  // pg trusts the public authorities by default, and libpq only a file in the home folder.
  const roots = optionOf(options, "sslrootcert") || process.env.PGSSLROOTCERT ? "" : "&sslrootcert=system";
  return url.replace(/(?<=[?&])ssl=(true|1)(?=&|$)/, `sslmode=verify-full${roots}`);
}
