#pragma once

#include "simulation/world.hpp"

namespace waybill::simulation {

/// Plays the world's scenario in three parts: the trouble, while events come; the end of all faults, after which
/// everything must arrive; and the shutdown. The world has ended afterwards, and has what was found.
void play(World& world);

}  // namespace waybill::simulation
