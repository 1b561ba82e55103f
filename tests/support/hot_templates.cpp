// Optimised copies of the templates in which unoptimised programs spend most of their time. A linker keeps the first
// copy of each function that it meets, so this object goes in front: see waybill_link_hot_templates().

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

template class std::basic_string<char>;
template class std::basic_string_view<char>;

namespace json_parts = nlohmann::detail;
template <class Iterator>
using JsonInput = json_parts::iterator_input_adapter<Iterator>;

template class json_parts::lexer<nlohmann::json, JsonInput<const char*>>;
template class json_parts::lexer<nlohmann::json, JsonInput<std::string::const_iterator>>;
template class json_parts::json_sax_dom_parser<nlohmann::json>;
template class json_parts::serializer<nlohmann::json>;
template class json_parts::serializer<nlohmann::ordered_json>;
