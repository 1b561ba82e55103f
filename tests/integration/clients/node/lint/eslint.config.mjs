// `run lint` copies this beside the packages that it imports, and runs it in WORK.
import js from "@eslint/js";
import typescript from "typescript-eslint";

const names = ["Buffer", "console", "performance", "process", "Request", "URL"];
const globals = Object.fromEntries(names.map((name) => [name, "readonly"]));

export default [
  { ignores: ["**/dist/", "**/sql.generated.ts"] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  ...typescript.configs.recommendedTypeChecked.map((config) => ({ ...config, files: ["**/*.{ts,mts}"] })),
  { files: ["**/*.{ts,mts}"], languageOptions: { parserOptions: { project: "tsconfig.json" } } },
  { files: ["**/*.mjs"], languageOptions: { globals } },
  { rules: { "max-len": ["error", 120], "max-lines": ["error", 500], "max-lines-per-function": ["error", 60] } },
];
